// A run, with what the pictures ask of it again and again: by time, by process, by operation.

import { Kinds } from "./kinds.js";

export const CALL = 0, ANSWER = 1, FAILURE = 2, ONEWAY = 3;

/** The first place in a sorted array whose value is not below `value`. */
export function search(sorted, value) {
  let low = 0, high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (sorted[middle] < value) low = middle + 1;
    else high = middle;
  }
  return low;
}

export class Model {
  /** `kinds`: the colours of messages, if they must outlive this model. */
  constructor(run, told, kinds = new Kinds()) {
    this.run = run;
    this.told = told;
    this.parts = run.parts;
    this.names = run.names;
    this.texts = run.texts;
    const m = run.messages, count = m.sent.length;
    this.count = count;
    this.sent = Float64Array.from(m.sent);
    this.arrival = Float64Array.from(m.took, (took, i) => (took < 0 ? -1 : m.sent[i] + took));
    for (const column of ["source", "target", "kind", "name", "cause", "call", "operation", "text"])
      this[column] = Int32Array.from(m[column]);
    // For messages up to each: when the last of them arrived.  It never falls, so it can be searched.
    this.latest = new Float64Array(count);
    for (let i = 0, last = 0; i < count; i++) this.latest[i] = last = Math.max(last, this.arrival[i], this.sent[i]);
    this.operations = run.operations;
    this.clients = run.parts.filter((part) => part.role === "client").length;
    this.many = run.parts.length - this.clients > 40;
    this.since = 0; // where the picture of all operations begins
    this.length = Math.max(run.duration, ...ends(run.operations.end), 1);
    this.down = run.parts.map(() => []);
    for (const fault of run.disturbances)
      if (fault.kind === "crash" || fault.kind === "pause")
        for (const who of fault.who) this.down[who].push([fault.start, fault.end ?? Infinity, fault.kind]);
    this.own = new Map(); // the messages of each operation
    for (let i = 0; i < count; i++) {
      const of = this.operation[i];
      if (of >= 0) this.own.has(of) ? this.own.get(of).push(i) : this.own.set(of, [i]);
    }
    this.#findRetries();
    this.kinds = kinds.learn(this);
  }

  /** Tries that were refused, of operations that succeeded in the end: they hide what matters. */
  #findRetries() {
    this.retry = new Uint8Array(this.count);
    for (const i of this.run.violated?.folded ?? []) this.retry[i] = 1; // so does most of the final audit
    for (let i = 0; i < this.count; i++) {
      const of = this.operation[i];
      if (this.kind[i] !== FAILURE || of < 0 || this.operations.outcome[of] !== 0) continue;
      this.retry[i] = 1;
      if (this.call[i] >= 0) this.retry[this.call[i]] = 1;
    }
  }

  /** The messages that were under way between two times, from the first place to the last. */
  between(begin, end) {
    return [search(this.latest, begin), search(this.sent, end)];
  }

  /** How a process is at a time: "crash", "pause" or "". */
  state(who, at) {
    for (const [from, to, kind] of this.down[who]) if (at >= from && at < to) return kind;
    return "";
  }

  /** Whether nobody took a message: it was lost, or its receiver was dead. */
  lost(i) {
    return this.arrival[i] < 0 || this.state(this.target[i], this.arrival[i]) === "crash";
  }

  /** The process that leads at a time; -1: none. */
  leader(at) {
    let found = -1;
    for (const [since, who] of this.run.leaders ?? []) if (since <= at) found = who;
    return found >= 0 && this.state(found, at) === "crash" ? -1 : found;
  }

  /** The connections that are cut at a time, or slow while others are not, as pairs of processes. */
  cuts(at) {
    const found = [];
    for (const fault of this.run.disturbances)
      if ((fault.kind === "partition" || (fault.kind === "delay" && fault.who.length + fault.to.length === 2)) && at >= fault.start && at < (fault.end ?? Infinity))
        for (const a of fault.who) for (const b of fault.to) found.push([a, b]);
    return found;
  }

  /** The kind of a message: the name of its method, which a reply shares; for HTTP, the request's method. */
  topic(i) {
    const name = this.names[this.name[i]], asked = this.isReply(i) ? this.call[i] : i;
    return (name === "http" && asked >= 0 && /^[A-Z]+(?= )/.exec(this.texts[this.text[asked]])?.[0]) || name;
  }

  isReply(i) {
    return this.kind[i] === ANSWER || this.kind[i] === FAILURE;
  }

  /** The name of a message's colour. */
  colour(i) {
    return this.lost(i) || this.kind[i] === FAILURE ? "bad" : this.kinds.of(this.topic(i));
  }

  /** A message in words. */
  says(i) {
    const name = this.names[this.name[i]], text = this.texts[this.text[i]];
    if (this.kind[i] === ANSWER) return `${name} = ${text}`;
    if (this.kind[i] === FAILURE) return `${name} failed: ${text}`;
    return name === "http" ? text : `${name}(${text})`;
  }

  /** An operation in words. */
  asked(i) {
    const o = this.operations;
    return `${this.names[o.name[i]]}(${this.texts[o.asked[i]]})`;
  }

  /** Who is called what in the pictures, where clients stand together. */
  label(who) {
    if (who < this.clients) return "clients";
    const { name, role } = this.parts[who];
    return this.parts.filter((part) => part.role === role).length > 1 ? name : name.replace(/-0$/, "");
  }
}

function ends(values) {
  let last = 0;
  for (const value of values) if (value > last) last = value;
  return [last];
}

/** A length of time, as the sentences say it. */
export function span(us) {
  const [size, unit] = us >= 99500 ? [1e6, "s"] : us >= 1000 ? [1e3, "ms"] : [1, "µs"];
  return `${Number((us / size).toPrecision(2)).toLocaleString("en")} ${unit}`;
}

/** A moment in seconds, with as many digits as a window of this length needs. */
export function moment(us, length) {
  const digits = Math.min(6, Math.max(1, Math.ceil(Math.log10(2e7 / Math.max(1, length)))));
  return `${(us / 1e6).toFixed(digits)} s`;
}

/** Round steps that divide a length into at most so many parts. */
export function ticks(begin, end, most) {
  const rough = (end - begin) / Math.max(1, most), power = 10 ** Math.floor(Math.log10(rough));
  const step = [1, 2, 5, 10].map((n) => n * power).find((n) => n >= rough * 0.999);
  const found = [];
  for (let at = Math.ceil(begin / step) * step; at <= end; at += step) found.push(at);
  return [found, step];
}
