// Sends each edit to Polyarch, one at a time, and shows only the answer to the latest.
"use strict";

const element = (id) => document.getElementById(id);
const editor = element("text");
const TYPING = 200; // ms; longer than the pause between two keys
let edits = 0, changed = {}, isBusy = false, timer, view = null;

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

async function update() {
  if (isBusy) return;
  const edit = edits;
  isBusy = true;
  const reply = await ask("estimate", { text: editor.value, controls: changed });
  isBusy = false;
  if (edit !== edits) {
    clearTimeout(timer);
    return update();
  }
  if (!reply.view) return show(reply);
  changed = {};
  if (editor.value !== reply.text) editor.value = reply.text;
  keep();
  show(reply);
  showControls(reply);
  const simulated = await ask("confirm", { text: reply.text });
  if (edit !== edits) return;
  if (simulated.view) return show(simulated);
  showStatus("computed", `From the formulas alone: ${simulated.mistake || "another page is using the simulator."}`);
}

function keep() {
  sessionStorage.setItem(location.pathname, JSON.stringify({ text: editor.value, controls: changed }));
}

function restore() {
  const kept = JSON.parse(sessionStorage.getItem(location.pathname));
  if (!kept) return;
  editor.value = kept.text;
  changed = kept.controls;
  for (const [id, value] of Object.entries(changed)) element(id).value = value;
}

// Options without a key in the description go along as a comment.
function description() {
  const { command } = element("yaml").dataset;
  return command ? `# The page's answer is that of: ${command}\n${editor.value}` : editor.value;
}

function edited(delay) {
  keep();
  edits += 1;
  showStatus("computing", "Computing…");
  clearTimeout(timer);
  timer = setTimeout(update, delay);
}

function download(suffix, type, content) {
  const link = document.createElement("a");
  link.download = element("yaml").dataset.name.replace(/\.\w+$/, suffix);
  link.href = URL.createObjectURL(new Blob([content], { type }));
  link.click();
  URL.revokeObjectURL(link.href);
}

editor.addEventListener("input", () => {
  changed = {};
  showLines();
  edited(TYPING);
});
for (const id of ["rate", "zones", "survive", "expect"]) {
  element(id).addEventListener("input", () => {
    changed[id] = element(id).value;
    edited(element(id).options ? 0 : TYPING);
  });
}
element("slider").addEventListener("input", ({ target }) => {
  changed.rate = element("rate").value = String(Number((10 ** target.value).toPrecision(2)));
  edited(TYPING / 2);
});
element("yaml").addEventListener("click", () => download(".yaml", "application/yaml", description()));
element("svg").addEventListener("click", () => download(".svg", "image/svg+xml", view.svg));
element("mermaid").addEventListener("click", () => download(".mmd", "text/vnd.mermaid", view.mermaid));
element("revert").addEventListener("click", () => {
  editor.value = editor.defaultValue;
  editor.dispatchEvent(new Event("input"));
});
restore();
showLines();
edited(0);
