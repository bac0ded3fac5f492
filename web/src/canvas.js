// What the pictures share: a canvas in the right resolution, and the page's colours.

let colours = {};

/** The colours for kinds of messages.  None is warm, because red means lost or refused. */
export const KINDS = ["ask", "green", "violet", "teal", "navy", "olive"];

/** Read the colours of the style sheet again: light and dark differ. */
export function readColours() {
  const style = getComputedStyle(document.documentElement);
  const names = ["text", "quiet", "line", "card", "answer", "bad", "lead", "band", "good", ...KINDS];
  colours = Object.fromEntries(names.map((name) => [name, style.getPropertyValue(`--${name}`).trim()]));
}
export const colour = (name) => colours[name];

/** The drawing context of an empty canvas, its width and its height. */
export function surface(canvas) {
  const ratio = devicePixelRatio || 1, { clientWidth: width, clientHeight: height } = canvas;
  if (canvas.width !== Math.round(width * ratio) || canvas.height !== Math.round(height * ratio)) {
    canvas.width = Math.round(width * ratio);
    canvas.height = Math.round(height * ratio);
  }
  const pen = canvas.getContext("2d");
  pen.setTransform(ratio, 0, 0, ratio, 0, 0);
  pen.clearRect(0, 0, width, height);
  pen.font = font(11.5);
  pen.globalAlpha = 1;
  pen.setLineDash([]);
  return [pen, width, height];
}

export const font = (size, weight = "") => `${weight} ${size}px system-ui, sans-serif`;

/** Many lines of one colour at once. */
export function lines(pen, stroke, width, alpha, draw) {
  pen.strokeStyle = colour(stroke);
  pen.lineWidth = width;
  pen.globalAlpha = alpha;
  pen.beginPath();
  draw();
  pen.stroke();
  pen.globalAlpha = 1;
}

/** A text that fits into a width. */
export function fitting(pen, text, width) {
  if (pen.measureText(text).width <= width) return text;
  while (text.length > 1 && pen.measureText(`${text}…`).width > width) text = text.slice(0, -1);
  return `${text}…`;
}

/** A text that stays readable on lines. */
export function label(pen, text, x, y, fill = "text") {
  pen.lineWidth = 3;
  pen.lineJoin = "round";
  pen.strokeStyle = colour("card");
  pen.strokeText(text, x, y);
  pen.fillStyle = colour(fill);
  pen.fillText(text, x, y);
}

/** An element with a text, which stays text. */
export function element(tag, text = "", className = "") {
  return Object.assign(document.createElement(tag), { textContent: text, className });
}

/** Fill an element again, unless it already shows what `key` stands for: a new child would lose the focus. */
export function refill(parent, key, children) {
  const text = JSON.stringify(key);
  if (parent.shows === text) return false;
  parent.shows = text;
  parent.replaceChildren(...children());
  return true;
}

/** A line of a list that leads to its moment. */
export function timedLine({ at, text, tone = "", pinned = false }) {
  const line = element("li"), button = element("button");
  line.classList.toggle("pinned", pinned);
  button.dataset.at = at;
  button.append(element("time", `${(at / 1e6).toFixed(3)} s`), element("span", text, tone));
  line.append(button);
  return line;
}

/** Show a command so that lines break between its words only. */
export function showCommand(element, line) {
  element.replaceChildren(...line.split(" ").flatMap((word) => {
    const whole = document.createElement("span");
    whole.textContent = word;
    return [whole, " "];
  }).slice(0, -1));
}
