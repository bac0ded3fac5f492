// What stands in the picture of the system: the clients, and each node with the pictures that it has declared.
// A node has the number of its process.  Further nodes of the same process have numbers after those of all processes.

import { search } from "./times.js";

export const CLIENTS = 0;
const NOTHING = {};

export class Nodes {
  constructor(model) {
    const { parts, pictures = { nodes: [], parts: [], changes: [] } } = model.run;
    this.model = model;
    this.list = parts.map((part, who) => blank(model.label(who), who));
    this.byAddress = new Map(parts.map((part, who) => [part.name, who < model.clients ? CLIENTS : who]));
    const named = new Set();
    /** For each node that declares a picture, its number here. */
    this.pictured = pictures.nodes.map((address, i) => {
      const part = pictures.parts[i], id = named.has(part) ? this.list.length : part;
      named.add(part);
      this.list[id] = blank(address === parts[part].name ? model.label(part) : address, part);
      this.byAddress.set(address, id);
      return id;
    });
    this.ids = this.list.map((_, id) => id).filter((id) => id === CLIENTS || id >= model.clients);
    this.resolved = new WeakMap();
    /** Whether any node has ever had links, a place on a ring, a group, or cells. */
    this.declared = { links: false, ring: false, group: false, cells: false };
    parts.forEach((part, who) => part.place != null && this.#add(who, 0, { ring: part.place }, ""));
    for (const change of pictures.changes) this.add(change);
  }

  add([at, node, picture, says]) {
    this.#add(this.pictured[node], at, picture, says);
  }

  #add(id, at, picture, says) {
    const node = this.list[id];
    node.times.push(at);
    node.pictures.push(picture);
    if (says) node.events.push({ at, text: says });
    for (const field in this.declared) this.declared[field] ||= picture[field] != null;
  }

  name(id) {
    return this.list[id].name;
  }

  /** The process of a node. */
  part(id) {
    return this.list[id].part;
  }

  role(id) {
    return this.model.parts[this.part(id)].role;
  }

  /** How a node is at a time: "crash", "pause" or "". */
  state(id, at) {
    return id === CLIENTS ? "" : this.model.state(this.part(id), at);
  }

  /** The picture of a node at a time. */
  picture(id, at) {
    const { times, pictures } = this.list[id];
    return pictures[search(times, at + 0.5) - 1] ?? NOTHING;
  }

  /** The picture by which a node is placed: before its first one, it already stands where it will. */
  placing(id, at) {
    const picture = this.picture(id, at);
    return picture === NOTHING ? (this.list[id].pictures[0] ?? NOTHING) : picture;
  }

  /** The nodes to which one has `links` at a time, or which it `knows`: [name of the link, their numbers]. */
  held(id, at, field) {
    const declared = this.picture(id, at)[field];
    if (!declared || this.state(id, at) === "crash") return [];
    if (!this.resolved.has(declared)) {
      const numbers = (to) => [to].flat().map((address) => this.byAddress.get(address)).filter((other) => other != null && other !== id);
      this.resolved.set(declared, Object.entries(declared).map(([name, to]) => [name, numbers(to)]));
    }
    return this.resolved.get(declared);
  }

  /** The sender and the receiver of a message. */
  ends(i) {
    const { model } = this, { senders, receivers } = model.run.pictures ?? NOTHING;
    const end = (node, who) => this.pictured[node] ?? (who < model.clients ? CLIENTS : who);
    return [end(senders?.[i], model.source[i]), end(receivers?.[i], model.target[i])];
  }

  /** The living nodes whose role is rarer than the usual one at a time, or which lead and declare no role. */
  outstanding(at) {
    const roles = new Map();
    for (const id of this.ids) {
      const { role } = this.picture(id, at);
      if (role && this.state(id, at) !== "crash") roles.has(role) ? roles.get(role).push(id) : roles.set(role, [id]);
    }
    const most = Math.max(0, ...[...roles.values()].map((ids) => ids.length));
    const found = new Set([...roles.values()].filter((ids) => ids.length < most).flat());
    const leader = this.model.leader(at);
    return leader < 0 || this.picture(leader, at).role ? found : found.add(leader);
  }
}

const blank = (name, part) => ({ name, part, times: [], pictures: [], events: [] });
