// Every operation of the run: when it ended and how long it took, with the faults as bands behind them.

import { colour, font, lines, surface } from "./canvas.js";
import { search, ticks } from "./times.js";

const LEFT = 54, RIGHT = 10, TOP = 20, BOTTOM = 22;
const MOST = 2000; // dots, and crosses: more would only cover each other

export class LatencyPicture {
  constructor(canvas, model) {
    this.canvas = canvas;
    this.model = model;
    const { begin, end, outcome, client } = model.operations;
    const asked = begin.map((_, i) => i).filter((i) => client[i] >= 0);
    this.count = begin.length;
    this.took = begin.map((from, i) => Math.max(1, end[i] - from));
    this.order = [false, true].flatMap((failed) => this.#sample(asked.filter((i) => outcome[i] > 0 === failed))).sort((a, b) => end[a] - end[b]);
    this.ends = this.order.map((i) => end[i]);
    let low = Infinity, high = 1;
    for (const i of this.order) (low = Math.min(low, this.took[i])), (high = Math.max(high, this.took[i]));
    this.low = Math.log10(Math.min(low, high) * 0.7);
    this.high = Math.max(Math.log10(high * 1.5), this.low + 0.5);
    this.failed = outcome;
  }

  /** Of each few operations in a row, the first and the slowest. */
  #sample(operations) {
    if (operations.length <= MOST) return operations;
    const every = Math.ceil((2 * operations.length) / MOST), kept = new Set();
    for (let k = 0; k < operations.length; k += every)
      kept.add(operations[k]).add(operations.slice(k, k + every).reduce((a, b) => (this.took[b] > this.took[a] ? b : a)));
    return [...kept];
  }

  x(at) {
    return LEFT + ((this.width - LEFT - RIGHT) * at) / this.model.length;
  }
  at(x) {
    const { length } = this.model;
    return Math.min(length, Math.max(0, ((x - LEFT) / (this.width - LEFT - RIGHT)) * length));
  }
  y(took) {
    const part = (Math.log10(took) - this.low) / (this.high - this.low);
    return this.height - BOTTOM - part * (this.height - TOP - BOTTOM);
  }

  draw(view) {
    const [pen, width, height] = surface(this.canvas), { model } = this;
    (this.width = width), (this.height = height);
    let free = 0;
    for (const fault of model.told.incidents) {
      const from = this.x(fault.start), to = this.x(Math.min(model.length, fault.end ?? model.length));
      pen.fillStyle = colour("band");
      pen.fillRect(from, TOP - 4, Math.max(1.5, to - from), height - TOP - BOTTOM + 4);
      const text = fault.label, wide = pen.measureText(text).width, left = Math.min(from, width - wide - 2);
      if (left < free) continue;
      pen.fillStyle = colour("bad");
      pen.textAlign = "left";
      pen.fillText(text, left, 12);
      free = left + wide + 8;
    }
    this.#axes(pen, width, height);
    for (const i of this.order) {
      const x = this.x(model.operations.end[i]), y = this.y(this.took[i]);
      if (this.failed[i]) {
        lines(pen, "bad", 1.5, 0.85, () => {
          pen.moveTo(x - 3, y - 3), pen.lineTo(x + 3, y + 3), pen.moveTo(x + 3, y - 3), pen.lineTo(x - 3, y + 3);
        });
      } else {
        pen.globalAlpha = this.order.length > 1000 ? 0.4 : 0.7;
        pen.fillStyle = colour("ask");
        pen.beginPath();
        pen.arc(x, y, 2.6, 0, 7);
        pen.fill();
      }
    }
    pen.globalAlpha = 1;
    if (view.operation >= 0) {
      lines(pen, "text", 2, 1, () =>
        pen.arc(this.x(model.operations.end[view.operation]), this.y(this.took[view.operation]), 7, 0, 7));
    }
    lines(pen, "text", 1, 0.9, () => pen.rect(this.x(view.begin) - 1, TOP - 4, Math.max(3, this.x(view.end) - this.x(view.begin)) + 1, height - TOP - BOTTOM + 5));
  }

  #axes(pen, width, height) {
    pen.fillStyle = colour("quiet");
    pen.font = font(11.5);
    pen.textAlign = "right";
    const decades = this.high - this.low, shown = decades > 1.6 ? [1] : [1, 2, 5];
    for (let power = Math.floor(this.low); power <= this.high; power++)
      for (const digit of shown) {
        const took = digit * 10 ** power, level = Math.log10(took);
        if (level < this.low || level > this.high) continue;
        lines(pen, "line", 1, 1, () => (pen.moveTo(LEFT, this.y(took)), pen.lineTo(width - RIGHT, this.y(took))));
        pen.fillText(took >= 1e6 ? `${took / 1e6} s` : took >= 1000 ? `${took / 1000} ms` : `${took} µs`, LEFT - 7, this.y(took) + 4);
      }
    pen.textAlign = "center";
    const [steps, step] = ticks(0, this.model.length, (width - LEFT) / 90);
    for (const at of steps) {
      const text = step >= 1e6 ? `${at / 1e6} s` : `${(at / 1e6).toFixed(Math.ceil(6 - Math.log10(step)))} s`;
      pen.fillText(text, Math.min(this.x(at), width - pen.measureText(text).width / 2), height - 6);
    }
  }

  /** The operation at a place of the canvas; -1: none is near. */
  hit(x, y) {
    let found = -1, near = 14;
    const first = search(this.ends, this.at(x - 14)), last = search(this.ends, this.at(x + 14) + 1);
    for (let k = first; k < last; k++) {
      const i = this.order[k], away = Math.hypot(this.x(this.ends[k]) - x, this.y(this.took[i]) - y);
      if (away < near) (near = away), (found = i);
    }
    return found;
  }
}
