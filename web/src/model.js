// A run, with what the pictures ask of it again and again: by time, by process, by operation.  It may still grow.

import { Kinds } from "./kinds.js";
import { Nodes } from "./nodes.js";
import { search } from "./times.js";

export const CALL = 0, ANSWER = 1, FAILURE = 2, ONEWAY = 3;

export class Model {
  constructor(run, told) {
    Object.assign(this, run.messages); // each column by its name
    this.run = run;
    this.told = told;
    this.parts = run.parts;
    this.names = run.names;
    this.texts = run.texts;
    this.operations = run.operations;
    this.clients = run.parts.filter((part) => part.role === "client").length;
    this.many = run.parts.length - this.clients > 40;
    this.roles = new Map();
    for (const { role } of run.parts) this.roles.set(role, (this.roles.get(role) ?? 0) + 1);
    this.count = 0;
    this.arrival = [];
    /** For messages up to each: when the last of them arrived.  It never falls, so it can be searched. */
    this.latest = [];
    /** Tries that were refused, of operations that succeeded in the end: they hide what matters. */
    this.retry = [];
    /** The messages of each operation. */
    this.own = new Map();
    /** Who has sent requests to whom, and how many. */
    this.wires = new Map();
    this.length = 1;
    this.nodes = new Nodes(this);
    this.catchUp();
    for (const end of run.operations.end) this.length = Math.max(this.length, end);
    for (const i of run.violated?.folded ?? []) this.retry[i] = true; // so does most of the final audit
    this.kinds = new Kinds().learn(this);
  }

  /** Take in what has been added to the run. */
  catchUp() {
    for (let i = this.count; i < this.sent.length; i++) {
      this.arrival.push(this.took[i] < 0 ? -1 : this.sent[i] + this.took[i]);
      this.latest.push(Math.max(this.latest[i - 1] ?? 0, this.arrival[i], this.sent[i]));
      this.retry.push(false);
      if (this.operation[i] >= 0) this.assign(i, this.operation[i]);
      if (!this.isReply(i)) this.#wire(this.group(this.source[i]), this.group(this.target[i]));
    }
    this.count = this.sent.length;
    this.length = Math.max(this.length, this.run.duration);
    this.down = this.parts.map(() => []);
    for (const fault of this.run.disturbances)
      if (fault.kind === "crash" || fault.kind === "pause")
        for (const who of fault.who) this.down[who].push([fault.start ?? 0, fault.end ?? Infinity, fault.kind]);
  }

  /** Note which operation a message serves. */
  assign(i, operation) {
    this.operation[i] = operation;
    this.own.has(operation) ? this.own.get(operation).push(i) : this.own.set(operation, [i]);
    if (this.kind[i] !== FAILURE || this.operations.outcome[operation] !== 0) return;
    this.retry[i] = true;
    if (this.call[i] >= 0) this.retry[this.call[i]] = true;
  }

  #wire(from, to) {
    if (from === to) return;
    const key = from * this.parts.length + to;
    if (!this.wires.has(key)) this.wires.set(key, { from, to, count: 0 });
    this.wires.get(key).count++;
  }

  /** Clients stand together. */
  group(who) {
    return who < this.clients ? 0 : who;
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
      if ((fault.kind === "partition" || (fault.kind === "delay" && fault.who.length + fault.to?.length === 2)) && at >= (fault.start ?? 0) && at < (fault.end ?? Infinity))
        for (const a of fault.who) for (const b of fault.to) found.push([a, b]);
    return found;
  }

  /** The kind of a message: the name of its method, which a reply shares; for HTTP, the request's method. */
  topic(i) {
    const name = this.names[this.name[i]], asked = this.isReply(i) ? this.call[i] : i;
    if (name === "bytes") { // of a protocol that the proxies do not read
      const { component, role } = this.parts[this.isReply(i) ? this.source[i] : this.target[i]];
      return `traffic with ${component || role}`;
    }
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
    if (this.kind[i] === ANSWER) return text === "none" ? `the reply to ${name}(), without a value` : `${name} = ${text}`;
    if (this.kind[i] === FAILURE) return `${name} failed: ${text}`;
    return name === "http" ? text : `${name}(${text})`;
  }

  /** An operation in words. */
  asked(i) {
    const o = this.operations;
    return `${this.names[o.name[i]]}(${this.texts[o.asked[i]]})`;
  }

  /** The place of an operation's key on the ring and its identifier, if it has them. */
  key(i) {
    const { keys = {} } = this.run, asked = this.texts[this.operations.asked[i]];
    return i >= 0 && Object.hasOwn(keys, asked) ? keys[asked] : null;
  }

  /** Who is called what in the pictures, where clients stand together. */
  label(who) {
    if (who < this.clients) return "clients";
    const { name, role } = this.parts[who];
    return this.roles.get(role) > 1 ? name : name.replace(/-0$/, "");
  }
}
