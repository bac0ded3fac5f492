// What is shown of a run: a part of its time, a moment in it, and what is selected.

export class View {
  constructor(model) {
    this.model = model;
    this.retries = false;
    /** The selected node, and the other end of its selected connection; -1: none. */
    this.node = this.peer = -1;
    const { begin, end, at, operation } = model.told;
    this.show(begin, end, at);
    this.follow(operation);
  }

  show(begin, end, at = (begin + end) / 2) {
    const whole = this.model.length, length = Math.min(whole, Math.max(20, end - begin));
    this.begin = Math.max(0, Math.min(begin, whole - length));
    this.end = this.begin + length;
    this.at = Math.min(Math.max(at, this.begin), this.end);
  }

  follow(operation) {
    this.operation = operation;
    this.own = this.model.own.get(operation) ?? [];
  }

  /** Whether a message is to be seen. */
  shows(i) {
    return this.retries || !this.model.retry[i] || (this.operation >= 0 && this.model.operation[i] === this.operation);
  }
}
