// Where nodes stand in the picture of the system.  What they declare decides: a ring, groups, or links.  Without any
// of these, roles stand in layers, and peers on a circle.
//
// An arrangement has `spots`, by node: a dot {x, y, r} or a box {x, y, w, h}.

import { graphlib, layout as dagre } from "@dagrejs/dagre";
import { forceCollide, forceLink, forceManyBody, forceSimulation, forceX, forceY } from "d3-force";
import { CLIENTS } from "./nodes.js";

const BOX = { w: 100, h: 36 }, SMALL_BOX = { w: 64, h: 26 };
const STRIP = 46; // the height of the row for nodes that stand aside
const FEW = 8; // the most peers that are boxes

const clamp = (value, least, most) => Math.min(most, Math.max(least, value));

/** The point at a fraction of a turn, clockwise from the top. */
export const around = ({ x, y }, turn, rx, ry = rx) => ({ x: x + rx * Math.sin(2 * Math.PI * turn), y: y - ry * Math.cos(2 * Math.PI * turn) });

export class Layout {
  #known = new Map();

  constructor(model) {
    this.model = model;
    this.nodes = model.nodes;
  }

  /** The arrangement at a moment, while an operation is followed or not. */
  arrange({ at, operation, own }, width, height) {
    const { model, nodes } = this, area = { width, height };
    if (nodes.declared.ring) return this.#ring(at, area);
    if (nodes.declared.group) return this.#groups(at, area);
    if (model.many && own.length > 40) return this.#fitted(this.#once("reach", operation, () => reach(model, own)), area, false);
    const peers = this.peers;
    if (!peers.length) return this.#layers(area);
    const mesh = peers.length > FEW && this.#once("mesh", nodes.declared.links, () => this.#mesh(peers));
    return mesh ? this.#fitted(mesh, area, true) : this.#circle(peers, area);
  }

  /** Whether boxes in a few rows show the system, so that its picture can be low. */
  get compact() {
    return !this.nodes.declared.ring && !this.nodes.declared.group && this.nodes.ids.length <= FEW + 1;
  }

  #once(name, key, make) {
    if (this.#known.get(name)?.key !== key) this.#known.set(name, { key, value: make() });
    return this.#known.get(name).value;
  }

  /** The nodes of the largest role, if they make up the system and deal with each other. */
  get peers() {
    const { model, nodes } = this;
    return this.#once("peers", `${model.wires.size} ${nodes.declared.links}`, () => {
      const roles = [...Map.groupBy(nodes.ids.slice(1), (id) => nodes.role(id)).values()];
      const largest = roles.reduce((a, b) => (b.length > a.length ? b : a), []), members = new Set(largest);
      const alone = roles.length === 1 && largest.length > 2, most = largest.length > FEW && largest.length > 0.75 * (nodes.ids.length - 1);
      const talk = [...model.wires.values()].some(({ from, to }) => members.has(from) && members.has(to));
      return (alone || most) && (talk || nodes.declared.links) ? largest : [];
    });
  }

  /** The processes from top to bottom in the diagram of messages: each role is followed by those that it asks most. */
  get order() {
    const { model } = this;
    return this.#once("order", model.many || model.wires.size, () => {
      const all = [CLIENTS, ...model.parts.map((_, who) => who).slice(model.clients)], seen = new Set();
      if (model.many || this.peers.length) return all;
      const wires = [...model.wires.values()].sort((a, b) => b.count - a.count);
      const visit = (who) => {
        seen.add(who);
        for (const { from, to } of wires) if (from === who && !seen.has(to)) visit(to);
      };
      visit(CLIENTS);
      const roles = Map.groupBy(new Set([...seen, ...all]), (who) => model.parts[who].role);
      return [...roles.values()].flatMap((those) => those.sort((a, b) => a - b));
    });
  }

  /** Place the nodes that have no spot yet in the corners, or else in a row at the top. */
  #aside(spots, { width, height }, corners) {
    const rest = this.nodes.ids.filter((id) => !spots.has(id)), { w, h } = SMALL_BOX;
    rest.forEach((id, i) => {
      if (corners && rest.length <= 4) return spots.set(id, { x: i % 2 ? width - w / 2 - 2 : w / 2 + 2, y: i < 2 ? h / 2 + 2 : height - h / 2 - 2, w, h });
      const room = width / rest.length;
      spots.set(id, { x: room * (i + 0.5), y: BOX.h / 2 + 2, ...(room > 50 ? { w: Math.min(BOX.w, room - 6), h: BOX.h } : { r: clamp(room / 2 - 1, 1.5, 11) }) });
    });
    return spots;
  }

  /** The centre and the radius of the largest circle that leaves room for the other nodes, and for values around it. */
  #disc(count, { width, height }) {
    const top = this.nodes.ids.length - count > 4 ? STRIP : 0;
    return { x: width / 2, y: (height + top) / 2, radius: Math.min(width, height - top) / 2 - 20 };
  }

  /** In the order of their places.  Nodes that would touch are moved apart, and a line leads to the true place. */
  #ring(at, area) {
    const placed = this.nodes.ids.map((id) => [id, this.nodes.placing(id, at).ring]).filter(([, turn]) => turn != null).sort((a, b) => a[1] - b[1]);
    const count = placed.length, ring = this.#disc(count, area), spots = new Map();
    const r = clamp((2 * Math.PI * (ring.radius - 30)) / count / 2.5, 1.2, 12), radius = ring.radius - 14 - r;
    const evenness = Math.min(1, ((2 * r + 22) * count) / (2 * Math.PI * radius));
    const shift = placed.reduce((sum, [, turn], rank) => sum + turn - rank / count, 0) / count;
    placed.forEach(([id, turn], rank) => {
      spots.set(id, { ...around(ring, (1 - evenness) * turn + evenness * (rank / count + shift), radius), r, turn, rank });
    });
    return { spots: this.#aside(spots, area, true), ring, centre: ring };
  }

  #circle(peers, area) {
    const spots = new Map(), { width, height } = area;
    if (peers.length <= FEW) {
      const w = Math.min(peers.length > 6 ? BOX.w : 122, width / 3.3), centre = { x: width / 2, y: height / 2 };
      const rx = Math.min((width - w) / 2 - 4, height * 0.62);
      peers.forEach((id, i) => spots.set(id, { ...around(centre, i / peers.length, rx, (height - BOX.h) / 2 - 4), w, h: BOX.h }));
      return { spots: this.#aside(spots, area, true), wired: true };
    }
    const centre = this.#disc(peers.length, area), r = clamp((2 * Math.PI * (centre.radius - 12)) / peers.length / 2.5, 1.2, 12);
    peers.forEach((id, i) => spots.set(id, { ...around(centre, i / peers.length, centre.radius - r), r }));
    return { spots: this.#aside(spots, area, true), centre, wired: this.model.wires.size <= 3 * peers.length };
  }

  /** A frame for each group.  Members with an outstanding role stand in its middle. */
  #groups(at, area) {
    const { nodes } = this, outstanding = nodes.outstanding(at), spots = new Map();
    const groups = [...Map.groupBy(nodes.ids, (id) => nodes.placing(id, at).group)].filter(([name]) => name);
    const columns = Math.ceil(Math.sqrt(groups.length)), rows = Math.ceil(groups.length / columns);
    const w = area.width / columns, h = (area.height - STRIP) / rows;
    const frames = groups.map(([name, members], i) => {
      const row = Math.floor(i / columns), indent = row === rows - 1 ? (rows * columns - groups.length) / 2 : 0;
      const frame = { name, x: ((i % columns) + indent) * w + 3, y: STRIP + row * h + 3, w: w - 6, h: h - 6 };
      const centre = { x: frame.x + frame.w / 2, y: frame.y + 9 + frame.h / 2 };
      if (members.length <= 2 && h > 36 + 42 * members.length && w > 80) {
        members.forEach((id, k) => spots.set(id, { x: centre.x, y: centre.y + 44 * (k - (members.length - 1) / 2), w: Math.min(130, frame.w - 10), h: BOX.h }));
        return frame;
      }
      const room = Math.min(frame.w, frame.h - 18) / 2 - 3, r = clamp(Math.min(room / 4, (2.2 * room) / members.length), 1.2, 11);
      const hubs = members.filter((id) => outstanding.has(id));
      members.forEach((id, k) => spots.set(id, { ...around(centre, k / members.length, room - r), r }));
      hubs.forEach((id, k) => spots.set(id, { ...around(centre, 0.25 + k / hubs.length, hubs.length > 1 ? room / 3.5 : 0), r: Math.max(r * 1.2, 4) }));
      return frame;
    });
    return { spots: this.#aside(spots, area, false), frames };
  }

  /** Points that keep the first links short; null if there are none, or too many for that to show anything. */
  #mesh(peers) {
    const { nodes } = this, first = (id) => nodes.held(id, nodes.list[id].times[0] ?? 0, "links").flatMap(([, to]) => to);
    const links = peers.flatMap((id) => first(id).map((target) => ({ source: id, target })));
    if (links.length < peers.length / 2 || links.length > peers.length * Math.min(10, peers.length / 3)) return null;
    const points = [...new Set([...peers, ...links.map((link) => link.target)])].map((id) => ({ id }));
    forceSimulation(points).stop()
      .force("links", forceLink(links).id((point) => point.id).distance(30))
      .force("apart", forceManyBody().strength(-90).theta(1.2))
      .force("room", forceCollide(16))
      .force("x", forceX().strength(0.06))
      .force("y", forceY().strength(0.06))
      .alphaDecay(points.length > 200 ? 0.1 : 0.02)
      .tick(points.length > 200 ? 50 : 300);
    return points;
  }

  /** Dots at points, stretched to fill the area. */
  #fitted(points, area, belowStrip) {
    return this.#once("fitted", `${area.width} ${area.height} ${belowStrip || this.#known.get("reach").key}`, () => {
      const top = belowStrip ? STRIP : 0, r = clamp(Math.sqrt((area.width * area.height) / points.length) / 6, 1.8, 12), spots = new Map();
      const scale = (axis, from, to) => {
        const values = points.map((point) => point[axis]), least = Math.min(...values), most = Math.max(...values);
        return (value) => from + r + 4 + ((to - from - 2 * r - 8) * (value - least)) / (most - least || 1);
      };
      const x = scale("x", 0, area.width), y = scale("y", top, area.height);
      const peers = new Set(this.peers), shape = (id) => (peers.has(id) || !peers.size && id !== CLIENTS ? { r } : { w: 52, h: 22 });
      for (const point of points) spots.set(point.id, { x: x(point.x), y: y(point.y), ...shape(point.id) });
      return { spots: this.#aside(spots, area, false), reach: !belowStrip };
    });
  }

  /** A column for each step from the clients, in which the processes of a role stand together. */
  #layers({ width, height }) {
    const { model, nodes } = this, spots = new Map();
    const graph = this.#once("layers", model.wires.size, () => roleGraph(model));
    const columns = [...new Set(graph.nodes().map((role) => graph.node(role).x))].sort((a, b) => a - b);
    const room = width / columns.length, w = clamp(room - 22, Math.min(46, room - 4), 122);
    const scale = Math.min(1.5, height / graph.graph().height), top = (height - scale * graph.graph().height) / 2;
    for (const role of graph.nodes()) {
      const place = graph.node(role), members = nodes.ids.filter((id) => nodes.role(id) === role);
      const x = room * (columns.indexOf(place.x) + 0.5), tall = place.height * scale, y = top + place.y * scale - tall / 2;
      const pitch = tall / members.length;
      if (pitch >= 22) {
        members.forEach((id, i) => spots.set(id, { x, y: y + pitch * (i + 0.5), w, h: Math.min(BOX.h, pitch - 3) }));
        continue;
      }
      const across = Math.ceil(Math.sqrt((members.length * w) / tall)), side = Math.min(w / across, tall / Math.ceil(members.length / across));
      members.forEach((id, i) => spots.set(id, { x: x + side * ((i % across) - (across - 1) / 2), y: y + side * (Math.floor(i / across) + 0.5), r: clamp(side / 2 - 2, 1.2, 12) }));
    }
    return { spots, wired: model.wires.size <= 400, layered: true };
  }
}

/** The roles, laid out by who sends requests to whom. */
function roleGraph(model) {
  const { nodes } = model, graph = new graphlib.Graph().setGraph({ rankdir: "LR", nodesep: 10, ranksep: 40 });
  for (const [role, members] of Map.groupBy(nodes.ids, (id) => nodes.role(id))) graph.setNode(role, { width: 80, height: 48 * Math.min(members.length, 16) });
  for (const { from, to, count } of model.wires.values()) {
    const a = nodes.role(from), b = nodes.role(to);
    if (a !== b && to !== CLIENTS) graph.setEdge(a, b, { weight: Math.max(graph.edge(a, b)?.weight ?? 0, Math.log2(1 + count)) });
  }
  dagre(graph);
  // Nobody is known to talk with them (what real databases are told is not recorded): they come last.
  const alone = graph.nodes().filter((role) => role !== "client" && !graph.nodeEdges(role).length);
  const last = graph.nodes().filter((role) => !alone.includes(role)).reduce((a, b) => (graph.node(b).x > graph.node(a).x ? b : a));
  for (const role of alone) graph.setEdge(last, role, {});
  if (alone.length) dagre(graph);
  return graph;
}

/** Points in circles around the clients: each node is near the one by which an operation first reached it. */
function reach(model, own) {
  const { depth, children } = tree(model, own), leaves = new Map(), centre = { x: 0, y: 0 };
  for (const id of [...depth.keys()].reverse()) leaves.set(id, (children.get(id) ?? []).reduce((sum, child) => sum + leaves.get(child), 0) || 1);
  const deepest = Math.max(...depth.values(), 1), begin = new Map([[CLIENTS, 0]]), points = [];
  for (const id of depth.keys()) {
    let at = begin.get(id);
    points.push({ id, ...around(centre, (at + leaves.get(id) / 2) / leaves.get(CLIENTS), depth.get(id) / deepest) });
    for (const child of children.get(id) ?? []) {
      begin.set(child, at);
      at += leaves.get(child);
    }
  }
  const missed = model.nodes.ids.filter((id) => !depth.has(id));
  return [...points, ...missed.map((id, i) => ({ id, ...around(centre, i / missed.length, 1.1) }))];
}

/** By whom each node was first reached, and after how many hops.  Children come after their parents. */
export function tree(model, own) {
  const depth = new Map([[CLIENTS, 0]]), children = new Map(), first = new Set();
  const arrived = own.filter((i) => model.arrival[i] >= 0 && !model.isReply(i));
  for (const i of arrived.sort((a, b) => model.arrival[a] - model.arrival[b] || a - b)) {
    const [from, to] = model.nodes.ends(i);
    if (depth.has(to) || !depth.has(from)) continue;
    first.add(i);
    depth.set(to, depth.get(from) + 1);
    children.has(from) ? children.get(from).push(to) : children.set(from, [to]);
  }
  return { depth, children, first };
}
