// The system at one moment: who runs, which links the nodes hold, and which messages are under way.

import { along, curve, distance, drawCurves } from "./arrows.js";
import { colour, fitting, font, KINDS, label, lines, surface } from "./canvas.js";
import { around, Layout, tree } from "./layout.js";
import { CLIENTS } from "./nodes.js";

const NUMBERED = 24; // the most hops that get their numbers
const RANGES = ["ask", "answer", "teal"]; // three, so that neighbours differ after one between them has died
const MOVING = 300; // the most messages that are drawn under way
const VALUE = 84; // the greatest width of a value beside a dot
const CROWD = 200; // the most nodes whose links have arrowheads, and can be clicked

export class SystemPicture {
  constructor(canvas, model) {
    this.canvas = canvas;
    this.model = model;
    this.nodes = model.nodes;
    this.layout = new Layout(model);
    /** What the colours mean: by text, the colour's name, which is empty for a remark. */
    this.legend = new Map();
  }

  draw(view) {
    const [pen, width, height] = surface(this.canvas);
    if (Math.min(width, height) < 100) return; // the window is being resized
    this.arranged = { ...this.layout.arrange(view, width, height), width, height };
    this.curves = new Map();
    this.legend.clear();
    for (const frame of this.arranged.frames ?? []) this.#frame(pen, frame);
    if (this.arranged.ring) this.#ring(pen, view);
    this.#links(pen, view);
    if (view.node >= 0) this.#selection(pen, view);
    const hops = view.own.filter((i) => !this.model.isReply(i));
    if (hops.length) this.#path(pen, view, hops);
    else this.#messages(pen, view);
    this.#nodes(pen, view, hops);
    if (this.arranged.centre) this.#values(pen, view);
    if (hops.length <= NUMBERED) this.#numbers(pen, view, hops);
    if (this.arranged.ring && this.model.key(view.operation)) this.#key(pen, this.model.key(view.operation));
  }

  /** The followed operation's key, as a diamond on the circle of identifiers. */
  #key(pen, [turn, identifier]) {
    const { ring, width } = this.arranged, { x, y } = around(ring, turn, ring.radius), text = `key ${identifier}`;
    pen.fillStyle = colour("lead");
    pen.beginPath();
    for (const [dx, dy] of [[0, -9], [9, 0], [0, 9], [-9, 0]]) pen.lineTo(x + dx, y + dy);
    pen.fill();
    pen.font = font(12, "700");
    pen.textAlign = "center";
    const half = pen.measureText(text).width / 2, inside = around(ring, turn, ring.radius - 62);
    lines(pen, "lead", 1.5, 1, () => (pen.moveTo(x, y), pen.lineTo(inside.x, inside.y)));
    label(pen, text, Math.min(Math.max(inside.x, half), width - half), inside.y + 4, "text");
    this.legend.set(`diamond: the key, whose identifier is ${identifier}`, "lead");
  }

  /** Where a node stands. */
  centre(id) {
    const { x, y } = this.arranged.spots.get(id);
    return [x, y];
  }

  #curve(from, to) {
    const key = from * this.nodes.list.length + to;
    return this.curves.get(key) ?? this.curves.set(key, curve(this.arranged, from, to)).get(key);
  }

  #frame(pen, { name, x, y, w, h }) {
    lines(pen, "line", 1.5, 1, () => pen.roundRect(x, y, w, h, 9));
    pen.fillStyle = colour("quiet");
    pen.textAlign = "left";
    if (h > 40) pen.fillText(fitting(pen, name, w - 12), x + 8, y + 15);
  }

  /** The circle of identifiers, with each node's true place and the range that it owns. */
  #ring(pen, { at, node }) {
    const { ring, spots } = this.arranged, angle = (turn) => 2 * Math.PI * (turn - 0.25);
    lines(pen, "line", 7, 1, () => pen.arc(ring.x, ring.y, ring.radius, 0, 7));
    const placed = [...spots].filter(([, spot]) => spot.turn != null), dead = ([id]) => this.nodes.state(id, at) === "crash";
    for (const [id, spot] of [...placed.filter(dead), ...placed.filter((entry) => !dead(entry))]) {
      const { owns } = this.nodes.picture(id, at);
      if (!owns) continue;
      const stroke = dead([id]) ? "bad" : id === node ? "text" : RANGES[spot.rank === placed.length - 1 && spot.rank % 3 === 0 ? 1 : spot.rank % 3];
      lines(pen, stroke, 7, 1, () => pen.arc(ring.x, ring.y, ring.radius, angle(owns[0]), angle(owns[1] + (owns[1] <= owns[0] ? 1 : 0))));
      this.legend.set("outer circle: the range that each node owns", "answer");
    }
    if (placed.length > CROWD) return;
    lines(pen, "quiet", 1, 0.8, () => {
      for (const [, spot] of placed) {
        const outer = around(ring, spot.turn, ring.radius + 5), inner = around(ring, spot.turn, ring.radius - 6);
        pen.moveTo(outer.x, outer.y), pen.lineTo(inner.x, inner.y), pen.lineTo(spot.x, spot.y);
      }
    });
  }

  /** The links that nodes hold now.  Where they declare none, the connections that have carried requests. */
  #links(pen, view) {
    const { model, nodes } = this, { at } = view, { wired, layered, reach } = this.arranged, count = nodes.list.length;
    /** The declared links that are drawn. */
    this.links = reach ? [] : nodes.ids.flatMap((from) => nodes.held(from, at, "links").flatMap(([name, those]) => those.map((to) => ({ from, to, name }))));
    const across = ({ from, to }) => !nodes.declared.links || (layered && nodes.role(from) !== nodes.role(to));
    const toHub = ({ from, to }) => !nodes.declared.links && from !== CLIENTS && nodes.role(from) !== nodes.role(to) && count <= CROWD;
    /** The connections that are drawn besides. */
    this.wires = wired || count <= CROWD ? [...model.wires.values()].filter(wired ? across : toHub) : [];
    drawCurves(pen, this.wires.map(({ from, to }) => this.#curve(from, to)), { stroke: "quiet", alpha: 0.4 });
    const held = new Set(this.links.map(({ from, to }) => from * count + to));
    const style = ({ from, to }) => (nodes.state(to, at) === "crash" ? "stale" : !held.has(to * count + from) ? "one way" : from < to ? "mutual" : "");
    const styled = Map.groupBy(this.links, style), curves = (name) => (styled.get(name) ?? []).map(({ from, to }) => this.#curve(from, to));
    const dense = this.links.length - (styled.get("")?.length ?? 0) > 3 * count, crowd = count > CROWD, faint = dense || view.own.length > 0;
    const line = { stroke: "quiet", width: crowd ? 0.6 : dense ? 1 : 1.6, alpha: faint ? 0.4 : 0.95 }, head = crowd ? 0 : count > 50 ? 4 : 7;
    drawCurves(pen, curves("mutual"), line);
    drawCurves(pen, curves("one way"), { ...line, head });
    drawCurves(pen, curves("stale"), { stroke: "bad", dashed: !crowd, head });
    for (const { name } of this.links) this.legend.set(name, "quiet");
    if (styled.has("stale")) this.legend.set("link to a dead node", "bad");
    const cuts = model.cuts(at).map(([a, b]) => [model.group(a), model.group(b)]).filter(([a, b]) => a !== b);
    const shown = cuts.length <= 40 ? cuts : cuts.filter(([a, b]) => held.has(a * count + b));
    drawCurves(pen, shown.map(([a, b]) => this.#curve(a, b)), { stroke: "bad", width: 2, dashed: true });
    if (shown.length) this.legend.set("cut or delayed", "bad");
  }

  /** Everything that the selected node knows, and the selected connection. */
  #selection(pen, { at, node, peer }) {
    const { nodes } = this, curves = (those) => those.map((to) => this.#curve(node, to));
    nodes.held(node, at, "knows").filter(([, those]) => those.length).forEach(([name, those], i) => {
      const stroke = KINDS[(i + 1) % KINDS.length];
      drawCurves(pen, curves(those), { stroke, width: 1.2, alpha: 0.8, head: 6, dashed: true });
      this.legend.set(`${name} of ${nodes.name(node)}`, stroke);
    });
    const living = nodes.held(node, at, "links").flatMap(([, those]) => those).filter((to) => nodes.state(to, at) !== "crash");
    drawCurves(pen, curves(living), { stroke: "text", width: 2.2, head: 8 });
    if (peer >= 0) drawCurves(pen, curves([peer]), { stroke: "ask", width: 7, alpha: 0.4 });
  }

  /** The hops of the followed operation: those that are still to come are faint. */
  #path(pen, { at, own }, hops) {
    const { model, nodes } = this, curves = (those) => those.map((i) => this.#curve(...nodes.ends(i)));
    const done = hops.filter((i) => model.sent[i] <= at);
    this.legend.set("path of the operation", "ask");
    if (hops.length > NUMBERED) {
      if (this.firstOf !== own) this.first = tree(model, (this.firstOf = own)).first;
      drawCurves(pen, curves(done.filter((i) => !this.first.has(i))), { stroke: "answer", width: 0.6, alpha: 0.2 });
      return drawCurves(pen, curves(done.filter((i) => this.first.has(i))), { stroke: "ask", width: hops.length > 300 ? 0.8 : 1.8 });
    }
    drawCurves(pen, curves(hops.filter((i) => model.sent[i] > at)), { stroke: "ask", width: 2, alpha: 0.3, head: 8 });
    drawCurves(pen, curves(done.filter((i) => !model.lost(i))), { stroke: "ask", width: 2.6, head: 10 });
    drawCurves(pen, curves(done.filter((i) => model.lost(i))), { stroke: "bad", width: 2.6, head: 10 });
    for (const i of own) this.#underWay(pen, i, at);
  }

  #numbers(pen, { at }, hops) {
    const taken = [];
    pen.font = font(12, "700");
    pen.textAlign = "center";
    hops.forEach((i, k) => {
      const line = this.#curve(...this.nodes.ends(i));
      const point = [0.5, 0.35, 0.65, 0.2, 0.8].map((t) => along(line, t)).find(({ x, y }) => taken.every((other) => Math.hypot(other.x - x, other.y - y) > 14));
      if (!point) return;
      taken.push(point);
      label(pen, `${k + 1}`, point.x, point.y + 4, this.model.sent[i] <= at ? "text" : "quiet");
    });
  }

  /** Messages under way, and fading traces of those that have just arrived. */
  #messages(pen, view) {
    const { model, nodes } = this, { at, begin, end } = view;
    const tail = Math.max(500, (end - begin) / 25), [first, last] = model.between(at - tail, at + 1);
    let room = MOVING;
    for (let i = last - 1; i >= first && room; i--) {
      const age = (at - Math.max(model.arrival[i], model.sent[i])) / tail, [from, to] = nodes.ends(i);
      if (age > 1 || from === to || !view.shows(i)) continue;
      room--;
      if (!model.isReply(i) || age < 0) drawCurves(pen, [this.#curve(from, to)], { stroke: model.colour(i), width: 1, alpha: 0.4 * Math.min(1, 1 - age) });
      this.#underWay(pen, i, at);
    }
  }

  #underWay(pen, i, at) {
    const { model } = this, lost = model.arrival[i] < 0, arrives = lost ? model.sent[i] + 500 : model.arrival[i];
    if (at < model.sent[i] || at > arrives) return;
    const way = ((lost ? 0.6 : 1) * (at - model.sent[i])) / Math.max(1, arrives - model.sent[i]);
    const { x, y } = along(this.#curve(...this.nodes.ends(i)), way);
    pen.fillStyle = colour(model.colour(i));
    pen.beginPath();
    pen.arc(x, y, model.isReply(i) ? 2.5 : 3.5, 0, 7);
    pen.fill();
  }

  #nodes(pen, { at, node }, hops) {
    const { model, nodes } = this, outstanding = nodes.outstanding(at), leader = model.leader(at);
    const reached = new Set(hops.filter((i) => model.arrival[i] >= 0 && model.arrival[i] <= at).map((i) => nodes.ends(i)[1]));
    const named = new Set([node, ...(hops.length <= NUMBERED ? hops.map((i) => nodes.ends(i)[1]) : [])]), names = [];
    pen.textAlign = "center";
    for (const [id, spot] of this.arranged.spots) {
      const state = nodes.state(id, at), { role, state: values = {} } = nodes.picture(id, at);
      const stroke = state ? "bad" : outstanding.has(id) ? "lead" : id === CLIENTS ? "quiet" : "ask";
      if (stroke === "lead" && spot.r && role) this.legend.set(role, "lead");
      pen.beginPath();
      if (spot.r) pen.arc(spot.x, spot.y, spot.r + (state && spot.r < 4 ? 1.5 : 0), 0, 7);
      else pen.roundRect(spot.x - spot.w / 2, spot.y - spot.h / 2, spot.w, spot.h, 7);
      if (spot.r < 6) {
        pen.fillStyle = colour(stroke === "ask" && hops.length && !reached.has(id) ? "answer" : stroke);
        pen.fill();
        if (named.has(id)) names.push([id, spot]);
        continue;
      }
      const selected = id === node;
      pen.fillStyle = colour(selected ? stroke : "card");
      pen.strokeStyle = colour(stroke);
      pen.lineWidth = stroke === "lead" || reached.has(id) ? 3 : 1.6;
      pen.setLineDash(state ? [4, 3] : []);
      pen.fill();
      pen.stroke();
      pen.setLineDash([]);
      pen.fillStyle = colour(selected ? "card" : state ? "bad" : "text");
      const what = state === "crash" ? "dead" : state === "pause" ? "paused" : "";
      const facts = [role ?? (id === leader ? "leads" : ""), Object.entries(values)[0]?.join(" ")].filter(Boolean);
      this.#write(pen, spot, nodes.name(id), what || facts.join(", "));
      if (what && spot.r) this.legend.set(`${what} node`, "bad");
    }
    this.#name(pen, names, node);
  }

  /** A box has its name and a caption, and a dot the number at the end of its name. */
  #write(pen, { x, y, r, w, h }, name, caption) {
    if (r) {
      pen.font = font(Math.min(11, r * 1.15));
      return pen.fillText(/-(\d+)$/.exec(name)?.[1] ?? name.slice(0, 2), x, y + Math.min(4, r * 0.4), 2 * r - 3);
    }
    const captioned = caption && h >= 30;
    pen.font = font(11.5, "600");
    pen.fillText(fitting(pen, name, (w - 4) * 1.2), x, y + (captioned ? -2 : 4), w - 4);
    pen.font = font(10.5);
    if (captioned) pen.fillText(fitting(pen, caption, (w - 4) * 1.2), x, y + 11, w - 4);
  }

  /** The first value of each dot on a circle: outside the circle, or else inside, or left out if neither has room. */
  #values(pen, { at }) {
    const { spots, centre, width, height } = this.arranged, taken = [...spots.values()].filter((spot) => spot.w);
    const apart = (a, b) => Math.abs(a.x - b.x) >= (a.w + b.w) / 2 || Math.abs(a.y - b.y) >= (a.h + b.h) / 2;
    const free = (box) => Math.abs(box.x - width / 2) <= (width - box.w) / 2 && Math.abs(box.y - height / 2) <= (height - box.h) / 2 && taken.every((other) => apart(box, other));
    pen.font = font(10.5);
    pen.textAlign = "center";
    for (const [id, spot] of spots) {
      if (!(spot.r >= 10) || this.nodes.state(id, at) === "crash") continue;
      const [first] = Object.entries(this.nodes.picture(id, at).state ?? {});
      if (!first) continue;
      const text = fitting(pen, first[1], VALUE), w = pen.measureText(text).width + 4, h = 11;
      const away = Math.hypot(spot.x - centre.x, spot.y - centre.y), turn = Math.atan2(spot.x - centre.x, centre.y - spot.y) / (2 * Math.PI);
      const depth = (Math.abs(spot.x - centre.x) * w + Math.abs(spot.y - centre.y) * h) / away / 2; // of half the text, along the radius
      const beside = (radius, side) => ({ ...around(centre, turn, radius + side * depth), w, h });
      const box = [beside(centre.radius + 4, 1), beside(centre.radius + 16, 1), beside(away - spot.r - 4, -1)].find(free);
      if (!box) continue;
      taken.push(box);
      label(pen, text, box.x, box.y + 4, "quiet");
      this.legend.set(`beside each node: ${first[0]}`, "");
    }
  }

  /** Names beside dots that are too small for their numbers: those that would cover another one are left out. */
  #name(pen, those, selected) {
    const taken = [], middle = this.canvas.clientWidth / 2;
    pen.font = font(11.5);
    pen.textAlign = "left";
    for (const [id, { x, y }] of those) {
      if (id === selected) lines(pen, "text", 2, 1, () => pen.arc(x, y, 7, 0, 7));
      const text = this.nodes.name(id), wide = pen.measureText(text).width, left = x > middle ? x - 10 - wide : x + 10;
      if (taken.some(([a, b, w]) => Math.abs(b - y) < 13 && left < a + w + 4 && a < left + wide + 4)) continue;
      taken.push([left, y, wide]);
      label(pen, text, left, y + 4);
    }
  }

  /** What is at a place of the canvas: the nearest node, or else a connection as `node` and `peer`. */
  hit(x, y) {
    let found = null, near = 5;
    for (const [node, spot] of this.arranged?.spots ?? []) {
      const away = distance(spot, x, y);
      if (away < near) (near = away), (found = { node, peer: -1 });
    }
    if (found || !this.arranged || this.nodes.ids.length > CROWD) return found;
    for (const { from, to } of [...this.links, ...this.wires]) {
      const line = this.#curve(from, to), steps = Math.ceil(Math.hypot(line.end.x - line.start.x, line.end.y - line.start.y) / 4) + 1;
      for (let step = 0; step <= steps; step++) {
        const point = along(line, step / steps), away = Math.hypot(point.x - x, point.y - y);
        if (away < near) (near = away), (found = { node: from, peer: to });
      }
    }
    return found;
  }
}
