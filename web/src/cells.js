// The nodes' rows of cells, one below the other: logs, pieces or buckets.

import { colour, fitting, font, KINDS, surface } from "./canvas.js";

const LEFT = 64, TOP = 32, MOST_ROWS = 40;

/** Draw the rows of all nodes, or only that of the selected one if there are many. */
export function drawCells(canvas, nodes, { at, node }) {
  const having = nodes.declared.cells ? nodes.ids.filter((id) => nodes.list[id].pictures.at(-1)?.cells || nodes.picture(id, at).cells) : [];
  const ids = having.length > MOST_ROWS ? having.filter((id) => id === node) : having;
  canvas.hidden = !ids.length;
  if (!ids.length) return;
  const high = ids.length > 20 ? 12 : ids.length > 8 ? 16 : 22;
  canvas.style.height = `${TOP + high * ids.length + 2}px`;
  const [pen, width] = surface(canvas), rows = ids.map((id) => ({ id, values: [], first: 0, ...nodes.picture(id, at).cells }));
  const longest = Math.max(1, ...rows.map((row) => row.values.length)), end = Math.max(longest, ...rows.map((row) => row.first + row.values.length));
  const first = end - longest, wide = Math.min(34, (width - LEFT) / longest), x = (number) => LEFT + (number - first) * wide;
  const { name = "" } = rows.find((row) => row.name) ?? {};
  pen.fillStyle = colour("quiet");
  pen.textAlign = "left";
  pen.fillText(rows.some((row) => row.settled != null) ? `${name}; filled cells are final` : name, 0, 14);
  pen.font = font(10.5);
  pen.textAlign = "center";
  const every = Math.ceil((pen.measureText(`${end}`).width + 6) / wide);
  for (let number = first; number < end; number++) if (number % every === 0) pen.fillText(`${number}`, x(number) + wide / 2, TOP - 4);
  rows.forEach((row, k) => {
    const y = TOP + k * high, dead = nodes.state(row.id, at) === "crash", middle = y + high / 2 + 3;
    pen.font = font(high > 12 ? 11.5 : 10.5, row.id === node ? "700" : "");
    pen.fillStyle = colour(dead ? "bad" : "text");
    pen.textAlign = "right";
    pen.fillText(fitting(pen, nodes.name(row.id), LEFT - 6), LEFT - 6, middle);
    pen.font = font(10.5);
    pen.textAlign = "left";
    if (row.values.length && row.first + row.values.length <= first) pen.fillText(`ends at ${row.first + row.values.length - 1}`, LEFT, middle);
    pen.textAlign = "center";
    pen.globalAlpha = dead ? 0.4 : 1;
    row.values.forEach((value, i) => {
      const number = row.first + i, final = number <= (row.settled ?? Infinity), gap = wide > 6 ? 2 : 0;
      if (number < first) return;
      // Where cells can be final, equal numbers belong together, as the entries of one term do.
      const tint = colour(!value ? "line" : row.settled == null ? "ask" : KINDS[Math.abs(value) % KINDS.length]);
      pen.fillStyle = pen.strokeStyle = tint;
      pen.lineWidth = 1;
      pen[final ? "fillRect" : "strokeRect"](x(number) + 0.5, y + 0.5, wide - gap, high - 3);
      pen.fillStyle = colour(final ? "card" : "text");
      if (value && value !== true && wide > 12) pen.fillText(`${value}`, x(number) + (wide - gap + 1) / 2, middle, wide - 3);
    });
    pen.globalAlpha = 1;
  });
}
