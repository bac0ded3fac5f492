// The model of a run that goes on.  Reports hold rows, which refer to each other by the recorder's numbers.

import { Model } from "./model.js";

const columns = (...names) => Object.fromEntries(names.map((name) => [name, []]));

export class GrowingModel extends Model {
  /** The places of messages, and of operations, by their numbers. */
  messageAt = new Map();
  operationAt = new Map();
  /** The number of each operation. */
  numbers = [];
  /** By the number of an operation that has not ended: its messages so far. */
  #waiting = new Map();
  #places = { names: new Map(), texts: new Map() };

  constructor({ parts, pictures }) {
    super({
      parts, names: [], texts: [], disturbances: [], leaders: [], keys: {}, duration: 0,
      messages: columns("sent", "took", "source", "target", "kind", "name", "cause", "call", "operation", "text"),
      operations: columns("begin", "end", "name", "outcome", "client", "asked", "got"),
      pictures: { ...pictures, ...columns("changes", "senders", "receivers") },
    }, { incidents: [], begin: 0, end: 0, at: 0, operation: -1 });
  }

  add({ now, disturbances, leaders, messages, operations, changes, told }) {
    const { run } = this;
    Object.assign(run, { duration: now, disturbances, leaders });
    if (told) this.told.incidents = told.incidents;
    for (const [number, sent, took, source, target, kind, name, cause, call, of, text, sender, receiver] of messages) {
      const i = this.sent.length, operation = this.operationAt.get(of) ?? -1;
      this.messageAt.set(number, i);
      if (of && operation < 0) this.#waiting.has(of) ? this.#waiting.get(of).push(i) : this.#waiting.set(of, [i]);
      append(run.pictures, { senders: sender, receivers: receiver });
      append(run.messages, {
        sent, took, source, target, kind, operation, name: this.#place("names", name), text: this.#place("texts", text),
        cause: this.messageAt.get(cause) ?? -1, call: this.messageAt.get(call) ?? -1,
      });
    }
    this.catchUp();
    for (const [number, begin, end, name, outcome, client, asked, got, key] of operations) {
      if (key) run.keys[asked] = key;
      const operation = this.numbers.push(number) - 1;
      this.operationAt.set(number, operation);
      append(run.operations, { begin, end, outcome, client, name: this.#place("names", name), asked: this.#place("texts", asked), got: this.#place("texts", got) });
      for (const i of this.#waiting.get(number) ?? []) this.assign(i, operation);
      this.#waiting.delete(number);
    }
    for (const change of changes) this.nodes.add(change);
  }

  #place(table, text) {
    const places = this.#places[table];
    if (!places.has(text)) places.set(text, this[table].push(text) - 1);
    return places.get(text);
  }
}

function append(table, row) {
  for (const column in row) table[column].push(row[column]);
}
