// Sends each edit to Polyarch, one at a time, and shows only the answer to the latest.
"use strict";

const element = (id) => document.getElementById(id);
const editor = element("text");
const TYPING = 200; // ms; longer than the pause between two keys
const CONTROLS = ["rate", "zones", "survive", "expect"];
let edits = 0, timer, view = null;
let changed = {}; // the controls whose values are not in the editor's text yet
let isControlWrong = false;
let estimating = null; // the promise of the answer from the formulas, while one is computed

async function ask(action, body) {
  try {
    const response = await fetch(action, { method: "POST", body: JSON.stringify(body) });
    return response.ok ? await response.json() : { mistake: await response.text() };
  } catch {
    return { mistake: "Polyarch has stopped. You can still download the description." };
  }
}

function showLines(wrong = 0) {
  const texts = editor.value.split("\n"), lines = document.createDocumentFragment();
  texts.forEach((text, at) => {
    const line = lines.appendChild(document.createElement("div"));
    line.textContent = text;
    line.classList.toggle("wrong", at + 1 === Math.min(wrong, texts.length));
  });
  element("lines").replaceChildren(lines);
}

function showStatus(state, text) {
  element("status").className = state;
  element("status").textContent = text;
}

function show(reply) {
  element("mistake").textContent = reply.line ? `Line ${reply.line}: ${reply.mistake}` : reply.mistake;
  showLines(reply.line);
  view = reply.view;
  isControlWrong = !view && !reply.line;
  for (const id of ["svg", "mermaid"]) element(id).disabled = !view?.[id];
  if (!view) return showStatus("outdated", "This answer is for an earlier description.");
  showStatus(view.state, view.status);
  element("result").innerHTML = view.html; // the server has escaped all text in it
}

function showControls(reply) {
  for (const [id, value] of Object.entries(reply.controls)) {
    if (element(id) !== document.activeElement) element(id).value = value;
  }
  const slider = element("slider"), power = Math.log10(reply.rate);
  if (slider === document.activeElement && slider.min) return;
  slider.min = Math.max(-4.9, Math.round(power) - 2);
  slider.max = Math.min(7, Math.round(power) + 2);
  slider.value = power;
}

function update() {
  estimating ??= estimate().finally(() => (estimating = null));
  return estimating;
}

async function estimate() {
  let edit, reply;
  do {
    clearTimeout(timer);
    timer = null;
    edit = edits;
    reply = await ask("estimate", { text: editor.value, controls: changed });
  } while (edit !== edits);
  show(reply);
  if (!reply.view) return;
  changed = {};
  if (editor.value !== reply.text) editor.value = reply.text;
  showControls(reply);
  keep();
  simulate(reply.text, edit);
}

async function simulate(text, edit) {
  const simulated = await ask("confirm", { text });
  if (edit !== edits) return;
  if (simulated.view) return show(simulated);
  showStatus("computed", `From the formulas alone: ${simulated.mistake || "another page is using the simulator."}`);
}

function keep() {
  const shown = Object.fromEntries(CONTROLS.map((id) => [id, element(id).value]));
  const kept = { text: editor.value, changed, shown, html: element("result").innerHTML };
  sessionStorage.setItem(location.pathname, JSON.stringify(kept));
}

function restore() {
  const kept = JSON.parse(sessionStorage.getItem(location.pathname));
  if (!kept) return;
  editor.value = kept.text;
  changed = kept.changed;
  showControls({ controls: kept.shown, rate: Number(kept.shown.rate) || 1 });
  element("result").innerHTML = kept.html;
}

// Options without a key in the description go along as comments, as do controls that a mistake holds up.
function description() {
  const { command } = element("yaml").dataset;
  const comments = command ? [`The page's answer is that of: ${command}`] : [];
  for (const [id, value] of Object.entries(changed)) {
    comments.push(`Not applied because of a mistake: ${id}: ${value.replace(/\s+/g, " ")}`);
  }
  return comments.map((comment) => `# ${comment}\n`).join("") + editor.value;
}

function edited(delay) {
  keep();
  edits += 1;
  showStatus("computing", "Computing…");
  clearTimeout(timer);
  timer = setTimeout(update, delay);
}

async function download(suffix, type, contentNow) {
  await (timer ? update() : estimating); // the latest edit may still be on its way
  const content = contentNow();
  if (content === undefined) return;
  const link = document.createElement("a");
  link.download = element("yaml").dataset.name.replace(/\.\w+$/, suffix);
  link.href = URL.createObjectURL(new Blob([content], { type }));
  link.click();
  URL.revokeObjectURL(link.href);
}

editor.addEventListener("input", () => {
  if (isControlWrong) changed = {};
  showLines();
  edited(TYPING);
});
for (const id of CONTROLS) {
  element(id).addEventListener("input", () => {
    changed[id] = element(id).value;
    edited(element(id).options ? 0 : TYPING);
  });
}
element("slider").addEventListener("input", ({ target }) => {
  changed.rate = element("rate").value = String(Number((10 ** target.value).toPrecision(2)));
  edited(TYPING / 2);
});
element("yaml").addEventListener("click", () => download(".yaml", "application/yaml", description));
element("svg").addEventListener("click", () => download(".svg", "image/svg+xml", () => view?.svg));
element("mermaid").addEventListener("click", () => download(".mmd", "text/vnd.mermaid", () => view?.mermaid));
element("revert").addEventListener("click", () => {
  editor.value = editor.defaultValue;
  changed = {};
  editor.dispatchEvent(new Event("input"));
});
restore();
showLines();
edited(0);
