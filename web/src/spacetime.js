// The message diagram: a row for each process, time to the right, a line for each message.

import { colour, fitting, font, label, lines, surface } from "./canvas.js";
import { ANSWER } from "./model.js";
import { moment, ticks } from "./times.js";

const RIGHT = 12, BOTTOM = 24, MOST = 20000;
const DASHED = 400; // beyond so many messages, dashes cannot be seen and are slow to draw
const NAMED = 160, SPELLED_OUT = 40; // the most messages at which arrows get their names, and their contents too

export class SpaceTimePicture {
  /** `order`: the processes from top to bottom, if there are few. */
  constructor(canvas, model, order) {
    this.canvas = canvas;
    this.model = model;
    this.order = order;
    this.marked = model.run.violated?.operations ?? [];
    this.top = 6 + 17 * this.marked.length;
  }

  x(at) {
    return this.left + ((this.width - this.left - RIGHT) * (at - this.view.begin)) / (this.view.end - this.view.begin);
  }
  at(x) {
    const part = (x - this.left) / (this.width - this.left - RIGHT);
    return this.view.begin + part * (this.view.end - this.view.begin);
  }
  y(who) {
    return this.top + ((this.height - this.top - BOTTOM) * (this.row.get(who) + 0.5)) / this.rows.length;
  }

  /** The messages to draw, and whose rows are there: all, or where there are many those that take part. */
  #choose(view) {
    const { model } = this, follows = view.own.length > 0 && (model.many || view.operation >= 0);
    let chosen = follows ? view.own.filter((i) => view.shows(i)) : [];
    if (!follows) {
      const [first, last] = model.between(view.begin, view.end);
      for (let i = first; i < last; i++) if (view.shows(i) && Math.max(model.arrival[i], model.sent[i]) >= view.begin) chosen.push(i);
    }
    const key = follows ? view.operation : model.many ? `${view.begin} ${view.end}` : this.order;
    if (key !== this.key) {
      this.key = key;
      const first = new Map();
      if (model.many)
        for (const i of chosen)
          for (const [who, at] of [[model.source[i], model.sent[i]], [model.target[i], model.arrival[i]]])
            if (at >= 0 && !(first.get(model.group(who)) <= at)) first.set(model.group(who), at);
      this.rows = model.many
        ? [...first.keys()].sort((a, b) => first.get(a) - first.get(b))
        : this.order;
      if (!this.rows.length) this.rows = [0];
      this.row = new Map(this.rows.map((who, i) => [who, i]));
    }
    chosen = chosen.filter((i) => model.sent[i] <= view.end && Math.max(model.arrival[i], model.sent[i]) >= view.begin);
    this.all = chosen.length;
    // More than can be told apart would only make it slow.
    const every = Math.ceil(chosen.length / MOST);
    return every > 1 ? chosen.filter((_, k) => k % every === 0) : chosen;
  }

  draw(view) {
    this.view = view;
    const [pen, width, height] = surface(this.canvas), { model } = this;
    (this.width = width), (this.height = height);
    const chosen = (this.chosen = this.#choose(view)), tight = this.rows.length > 45;
    this.left = Math.min(width * 0.28, tight ? 74 : 14 + Math.max(...this.rows.map((who) => pen.measureText(model.label(who)).width)));
    this.#rows(pen, width, tight);
    pen.save();
    pen.beginPath();
    pen.rect(this.left, 0, width - this.left, height - BOTTOM + 4);
    pen.clip();
    this.#messages(pen, chosen);
    this.#name(pen, tight || chosen.length > NAMED ? [] : chosen);
    this.marked.forEach((operation, i) => this.#mark(pen, operation, 4 + 17 * i));
    pen.restore();
    pen.fillStyle = colour("quiet");
    pen.textAlign = "center";
    const [steps] = ticks(view.begin, view.end, (width - this.left) / 100);
    for (const at of steps) {
      const text = moment(at, view.end - view.begin), half = pen.measureText(text).width / 2;
      if (this.x(at) - half > this.left - 30 && this.x(at) + half < width) pen.fillText(text, this.x(at), height - 6);
    }
    if (view.at >= view.begin && view.at <= view.end) {
      lines(pen, "text", 1.5, 1, () => (pen.moveTo(this.x(view.at), 0), pen.lineTo(this.x(view.at), height - BOTTOM + 4)));
    }
  }

  /** An operation that contradicts another one: how long it took, and what it was. */
  #mark(pen, operation, top) {
    const { model } = this, o = model.operations, from = this.x(o.begin[operation]), to = Math.max(from + 3, this.x(o.end[operation]));
    const answer = model.texts[o.got[operation]], text = `${model.asked(operation)}${answer === "None" && !/^(get|read)/.test(model.asked(operation)) ? "" : ` = ${answer}`}`;
    const last = operation === this.marked.at(-1), wide = pen.measureText(text).width, right = to + 6 + wide < this.width;
    pen.fillStyle = colour(last ? "bad" : "text");
    pen.fillRect(from, top + 2, to - from, 8);
    pen.textAlign = right ? "left" : "right";
    pen.fillText(text, right ? to + 6 : from - 6, top + 10);
  }

  #rows(pen, width, tight) {
    const { model, view } = this;
    pen.font = font(11.5);
    if (tight) {
      pen.textAlign = "right";
      pen.fillStyle = colour("quiet");
      const last = this.rows.length - 1;
      for (const row of [0, last >> 1, last]) pen.fillText(model.label(this.rows[row]), this.left - 8, Math.max(12, this.y(this.rows[row]) + 4));
      return;
    }
    for (const who of this.rows) {
      const y = this.y(who), high = Math.min(20, (this.height - this.top - BOTTOM) / this.rows.length);
      lines(pen, "line", 1, 1, () => (pen.moveTo(this.left, y), pen.lineTo(width - RIGHT, y)));
      let dead = false;
      for (const [from, to, kind] of who ? model.down[who] : []) {
        if (to < view.begin || from > view.end) continue;
        const begin = this.x(Math.max(from, view.begin)), end = this.x(Math.min(to, view.end));
        pen.fillStyle = colour("band");
        pen.fillRect(begin, y - high / 2, end - begin, high);
        pen.fillStyle = colour("bad");
        pen.textAlign = "left";
        if (end - begin > 40) pen.fillText(kind === "crash" ? "dead" : "paused", begin + 5, y - 3);
        dead ||= view.at >= from && view.at < to;
      }
      pen.fillStyle = colour(dead ? "bad" : "text");
      pen.textAlign = "right";
      if (high > 9) pen.fillText(fitting(pen, model.label(who), this.left - 10), this.left - 8, y + 4);
    }
  }

  /** Where a message's arrow begins and ends.  One that never arrives stops on its way. */
  #arrow(i) {
    const { model, view } = this, from = this.y(model.group(model.source[i])), to = this.y(model.group(model.target[i]));
    return model.arrival[i] < 0
      ? [this.x(model.sent[i]), from, this.x(model.sent[i] + (view.end - view.begin) / 60), from + (to - from) * 0.6]
      : [this.x(model.sent[i]), from, this.x(model.arrival[i]), to];
  }

  #messages(pen, chosen) {
    const { model } = this, dense = chosen.length > 1500, styles = new Map();
    /** The kinds of messages that are drawn in their own colour. */
    this.topics = new Set();
    for (const i of chosen) {
      const stroke = model.colour(i), style = `${stroke} ${model.isReply(i)}`;
      if (stroke !== "bad") this.topics.add(model.topic(i));
      styles.has(style) ? styles.get(style).push(i) : styles.set(style, [i]);
    }
    // Rare kinds are drawn last, so that heartbeats do not cover a vote.
    for (const those of [...styles.values()].sort((a, b) => b.length - a.length)) {
      const stroke = model.colour(those[0]), reply = model.isReply(those[0]);
      const alpha = dense && those.length > 300 ? (chosen.length > 8000 ? 0.12 : 0.25) : 0.9;
      pen.setLineDash(reply && chosen.length <= DASHED ? [4, 3] : []);
      lines(pen, stroke, dense ? 0.7 : reply ? 0.9 : 1.5, alpha, () => {
        for (const [a, b, c, d] of those.map((i) => this.#arrow(i))) pen.moveTo(a, b), pen.lineTo(c, d);
      });
      pen.setLineDash([]);
      pen.fillStyle = colour(stroke);
      if (!dense) for (const i of those) this.#head(pen, i, chosen.length > NAMED ? 4 : 7);
    }
  }

  /** An arrowhead where a message arrived; a cross where it was lost. */
  #head(pen, i, size) {
    const [a, b, x, y] = this.#arrow(i), angle = Math.atan2(y - b, x - a);
    if (this.model.lost(i))
      return lines(pen, "bad", 1.5, 1, () => (pen.moveTo(x - 3, y - 3), pen.lineTo(x + 3, y + 3), pen.moveTo(x + 3, y - 3), pen.lineTo(x - 3, y + 3)));
    pen.beginPath();
    pen.moveTo(x, y);
    for (const turn of [-0.42, 0.42]) pen.lineTo(x - size * Math.cos(angle + turn), y - size * Math.sin(angle + turn));
    pen.fill();
  }

  /** Names on the arrows where they cover no other name: requests before replies, rare kinds first. */
  #name(pen, chosen) {
    const { model } = this, counts = new Map(), taken = [], named = new Set();
    for (const i of chosen) counts.set(model.topic(i), (counts.get(model.topic(i)) ?? 0) + 1);
    const order = chosen.filter((i) => chosen.length <= SPELLED_OUT || model.kind[i] !== ANSWER)
      .sort((i, j) => model.isReply(i) - model.isReply(j) || counts.get(model.topic(i)) - counts.get(model.topic(j)) || model.lost(i) - model.lost(j));
    /** The names that are drawn. */
    this.labels = [];
    pen.font = font(11);
    pen.textAlign = "center";
    for (const i of order) {
      const fan = `${model.source[i]} ${model.sent[i]} ${model.name[i]} ${model.kind[i]}`; // one name for a broadcast
      if (named.has(fan)) continue;
      const [a, b, c, d] = this.#arrow(i), whole = fitting(pen, model.says(i), 190), name = model.names[model.name[i]] === "http" ? whole : model.topic(i);
      const texts = model.isReply(i) ? [whole] : chosen.length <= SPELLED_OUT ? [whole, name] : [name];
      const places = texts.flatMap((text) => [0.5, 0.3, 0.7].map((way) => {
        return { text, half: pen.measureText(text).width / 2, x: a + (c - a) * way, y: b + (d - b) * way };
      }));
      const free = places.find(({ x, y, half }) => x - half >= this.left && x + half <= this.width
        && !taken.some((other) => Math.abs(other.y - y) < 14 && Math.abs(other.x - x) < other.half + half + 8));
      if (!free) continue;
      taken.push(free);
      named.add(fan);
      this.labels.push(free.text);
      label(pen, free.text, free.x, free.y + 4, model.colour(i));
    }
    pen.font = font(11.5);
  }

  /** The message at a place of the canvas; -1: none is near. */
  hit(x, y) {
    const { model } = this;
    let found = -1, near = 7;
    for (const i of this.chosen ?? []) {
      const a = this.x(model.sent[i]), c = this.x(Math.max(model.arrival[i], model.sent[i]));
      if (x < a - 7 || x > c + 7) continue;
      const b = this.y(model.group(model.source[i])), d = this.y(model.group(model.target[i]));
      const length = (c - a) ** 2 + (d - b) ** 2 || 1, way = Math.min(1, Math.max(0, ((x - a) * (c - a) + (y - b) * (d - b)) / length));
      const away = Math.hypot(a + way * (c - a) - x, b + way * (d - b) - y);
      if (away < near) (near = away), (found = i);
    }
    return found;
  }
}
