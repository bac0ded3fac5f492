// Operations per second of a run that goes on, above the latency chart and on the same time axis.

import { colour, lines, surface } from "./canvas.js";
import { ticks } from "./times.js";

const LEFT = 54, RIGHT = 10, TOP = 8, BOTTOM = 6;
const WINDOW = 250000; // each point is the mean of this many microseconds before it

export class ThroughputPicture {
  constructor(canvas) {
    this.canvas = canvas;
    this.totals = [];
    /** The curve: [time, successes per second, failures per second]. */
    this.points = [];
  }

  /** Note how many operations had ended by a time.  Reports hold only a sample of them, and may be dropped. */
  add(at, succeeded, failed) {
    if (at <= this.totals.at(-1)?.[0]) return;
    this.totals.push([at, succeeded, failed]);
    while (this.totals[1]?.[0] <= at - WINDOW) this.totals.shift();
    const [then, good, bad] = this.totals[0], seconds = (at - then) / 1e6;
    if (at - then >= WINDOW / 2) this.points.push([at, (succeeded - good) / seconds, (failed - bad) / seconds]);
  }

  draw({ length, told }) {
    const [pen, width, height] = surface(this.canvas);
    const most = 1.1 * this.points.reduce((high, [, good, bad]) => Math.max(high, good, bad), 1);
    const x = (at) => LEFT + ((width - LEFT - RIGHT) * Math.min(length, at)) / length;
    const y = (rate) => height - BOTTOM - ((height - TOP - BOTTOM) * rate) / most;
    pen.fillStyle = colour("band");
    for (const { start, end } of told.incidents) pen.fillRect(x(start), 0, Math.max(1.5, x(end ?? length) - x(start)), height - BOTTOM);
    pen.fillStyle = colour("quiet");
    pen.textAlign = "right";
    for (const rate of ticks(0, most, 4)[0]) {
      lines(pen, "line", 1, 1, () => (pen.moveTo(LEFT, y(rate)), pen.lineTo(width - RIGHT, y(rate))));
      pen.fillText(`${rate.toLocaleString("en")}/s`, LEFT - 7, y(rate) + 4);
    }
    pen.lineJoin = "round";
    for (const [column, stroke] of [[2, "bad"], [1, "ask"]])
      if (column === 1 || this.points.some((point) => point[column]))
        lines(pen, stroke, 2, 1, () => this.points.forEach((point) => pen.lineTo(x(point[0]), y(point[column]))));
  }

  /** The latest point in words. */
  get now() {
    const [, good, bad] = this.points.at(-1) ?? [], rate = (value) => Math.round(value).toLocaleString("en");
    return good == null ? "" : `${rate(good)}/s succeed${bad ? `; ${rate(bad)}/s fail (red)` : ""}`;
  }
}
