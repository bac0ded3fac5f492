// Lines between the spots of nodes, which end at their borders.

import { colour, lines } from "./canvas.js";

const BENDS = [0, 30, 60, 90, 130, 170, 220].flatMap((by) => (by ? [by, -by] : [0])); // pixels to the side of a straight line
const CLEARANCE = 5; // pixels between a curve and a node that it passes

/** How far a point is from a spot's border; negative inside. */
export function distance(spot, x, y) {
  return spot.r ? Math.hypot(spot.x - x, spot.y - y) - spot.r : Math.max(Math.abs(spot.x - x) - spot.w / 2, Math.abs(spot.y - y) - spot.h / 2);
}

function border(spot, towards) {
  const dx = towards.x - spot.x, dy = towards.y - spot.y;
  const part = spot.r ? (spot.r + 1) / (Math.hypot(dx, dy) || 1) : Math.min((spot.w / 2 + 2) / Math.abs(dx), (spot.h / 2 + 2) / Math.abs(dy), 1);
  return { x: spot.x + dx * part, y: spot.y + dy * part };
}

/** A curve from one node to another.  On a circle it bends inwards, and a box's curve goes around other nodes. */
export function curve(arranged, from, to) {
  const { spots, centre } = arranged;
  const a = spots.get(from), b = spots.get(to), bend = { x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 };
  const length = Math.hypot(b.x - a.x, b.y - a.y);
  if (centre && a.r && b.r) {
    const inwards = Math.hypot(centre.x - bend.x, centre.y - bend.y), part = Math.min(0.5, (0.3 * length) / (inwards || 1));
    bend.x += (centre.x - bend.x) * part;
    bend.y += (centre.y - bend.y) * part;
  } else if (spots.size <= 40 && (a.w || b.w)) return detour(arranged, a, b);
  return through(a, bend, b);
}

const through = (a, bend, b) => ({ start: border(a, bend), bend, end: border(b, bend) });

/** The flattest curve that stays in the picture and clear of other nodes, or else the one that touches them least. */
function detour({ spots, width, height }, a, b) {
  const others = [...spots.values()].filter((spot) => spot !== a && spot !== b);
  const dx = b.x - a.x, dy = b.y - a.y, length = Math.hypot(dx, dy) || 1, steps = Math.ceil(length / 12);
  const side = Math.sign(dx || -dy) / length; // the same in both directions
  const blocked = ({ x, y }) => x < 0 || x > width || y < 0 || y > height || others.some((spot) => distance(spot, x, y) < CLEARANCE);
  let best = null, least = Infinity;
  for (const by of BENDS) {
    const line = through(a, { x: a.x + dx / 2 - dy * side * by, y: a.y + dy / 2 + dx * side * by }, b);
    let touches = 0;
    for (let step = 1; step < steps && touches < least; step++) touches += blocked(along(line, step / steps));
    if (touches < least) (least = touches), (best = line);
    if (!least) break;
  }
  return best;
}

/** The point at a fraction of a curve. */
export function along({ start, bend, end }, t) {
  const mix = (axis) => (1 - t) ** 2 * start[axis] + 2 * t * (1 - t) * bend[axis] + t ** 2 * end[axis];
  return { x: mix("x"), y: mix("y") };
}

/** Draw curves of one colour; `head`: the size of their arrowheads. */
export function drawCurves(pen, curves, { stroke, width = 1.4, alpha = 1, head = 0, dashed = false }) {
  pen.setLineDash(dashed ? [4, 4] : []);
  // A path that crosses itself thousands of times is far slower to fill than its parts.
  for (let from = 0; from < curves.length; from += 50)
    lines(pen, stroke, width, alpha, () => {
      for (const { start, bend, end } of curves.slice(from, from + 50)) {
        pen.moveTo(start.x, start.y);
        pen.quadraticCurveTo(bend.x, bend.y, end.x, end.y);
      }
    });
  pen.setLineDash([]);
  if (!head) return;
  pen.fillStyle = colour(stroke);
  pen.globalAlpha = alpha;
  for (const { bend, end } of curves) {
    const angle = Math.atan2(end.y - bend.y, end.x - bend.x);
    pen.beginPath();
    pen.moveTo(end.x, end.y);
    for (const turn of [-0.45, 0.45]) pen.lineTo(end.x - head * Math.cos(angle + turn), end.y - head * Math.sin(angle + turn));
    pen.fill();
  }
  pen.globalAlpha = 1;
}
