// The page of one run: its pictures, and the controls that move through its time.

import { element, refill, showCommand } from "./canvas.js";
import { drawCells } from "./cells.js";
import { Inspector } from "./inspector.js";
import { LatencyPicture } from "./latency.js";
import { CLIENTS } from "./nodes.js";
import { SpaceTimePicture } from "./spacetime.js";
import { SystemPicture } from "./system.js";
import { moment, search, span } from "./times.js";
import { View } from "./view.js";

export class RunPage {
  /** `recording`: the whole file of which the run is a part; `changed`: called after each drawing. */
  constructor(article, model, recording, changed) {
    this.article = article;
    this.recording = recording;
    this.changed = changed;
    this.faults = [];
    this.timer = 0;
    const found = new Map();
    this.find = (name) => found.get(name) ?? found.set(name, article.querySelector(`.${name}`)).get(name);
    this.inspector = new Inspector(this);
    this.open(model);
    this.#listen();
    const list = this.find("happened"), passed = [...list.querySelectorAll("button")].findLast((line) => line.dataset.at <= this.view.at);
    if (passed) list.scrollTop = passed.offsetTop + passed.offsetHeight + 30 - list.clientHeight;
  }

  /** Show a model from the moment that its sentences suggest. */
  open(model) {
    this.model = model;
    this.view = new View(model);
    this.system = new SystemPicture(this.find("system"), model);
    this.latency = new LatencyPicture(this.find("latency"), model);
    this.spacetime = new SpaceTimePicture(this.find("spacetime"), model, this.system.layout.order);
    this.article.classList.toggle("compact", this.system.layout.compact);
    // A routing table is seen only while its node is selected.
    const { nodes } = model, { at, operation } = this.view, holds = (id, field) => nodes.held(id, at, field).some(([, those]) => those.length);
    const knowing = nodes.ids.filter((id) => holds(id, "knows") && holds(id, "links"));
    if (operation < 0) this.view.node = knowing.find((id) => nodes.list[id].events.some((event) => event.at === at)) ?? knowing[0] ?? -1;
  }

  // -- drawing ------------------------------------------------------------------------------------------

  /** Draw all again, once before the browser paints. */
  draw() {
    this.asked ||= requestAnimationFrame(() => {
      this.asked = 0;
      if (!this.article.hidden) this.paint();
    });
  }

  paint() {
    this.paintSystem();
    this.paintCharts();
  }

  paintSystem() {
    const { view, system } = this;
    system.draw(view);
    this.find("clock").textContent = moment(view.at, (view.end - view.begin) / 50); // so that a step can be seen
    this.find("step").textContent = this.timer ? "" : this.#stepInWords();
    refill(this.find("legend"), [...system.legend], () => [...system.legend].map(([text, colour]) => {
      const entry = element("span", text, colour ? "" : "remark");
      entry.style.setProperty("--kind", `var(--${colour})`);
      return entry;
    }));
  }

  paintCharts() {
    const { view, model } = this;
    drawCells(this.find("cells"), model.nodes, view);
    this.latency.draw(view);
    this.spacetime.order = this.system.layout.order;
    this.spacetime.draw(view);
    this.inspector.draw();
    this.#say();
    this.changed(this);
  }

  /** Draw a frame of an animation.  The charts follow a few times a second, so that the system can move smoothly. */
  animate(now) {
    this.paintSystem();
    if (now < this.chartsDue) return;
    this.chartsDue = now + (this.model.many ? 300 : 100);
    this.paintCharts();
  }

  #say() {
    const { view, model } = this, length = view.end - view.begin;
    const all = this.spacetime.all.toLocaleString("en"), peers = this.spacetime.rows.length - 1;
    let hint = `${all} messages in ${span(length)}`;
    if (model.many && view.own.length) hint = `${all} messages; ${peers.toLocaleString("en")} of ${(model.parts.length - model.clients).toLocaleString("en")} processes, in the order in which they were reached`;
    this.find("hint").textContent = hint;
    model.kinds.explain(this.find("kinds"), this.spacetime.topics);
    const thumb = this.find("thumb"), wide = `max(44px, ${(100 * length) / model.length}%)`, rest = model.length - length;
    thumb.style.width = wide;
    thumb.style.left = `calc((100% - ${wide}) * ${rest > 0 ? view.begin / rest : 0})`;
    const bar = this.find("window");
    bar.setAttribute("aria-valuemax", Math.round(model.length / 1000));
    bar.setAttribute("aria-valuenow", Math.round(view.begin / 1000));
    bar.setAttribute("aria-valuetext", `${moment(view.begin, length)} to ${moment(view.end, length)}`);
    for (const button of this.article.querySelectorAll("button[data-at]")) {
      const current = `${Math.abs(Number(button.dataset.at) - view.at) <= Math.max(1, length / 1000)}`;
      if (button.getAttribute("aria-current") !== current) button.setAttribute("aria-current", current);
    }
  }

  // -- moving -------------------------------------------------------------------------------------------

  /** Show a part of the run, and a moment in it. */
  show(begin, end, at) {
    this.view.show(begin, end, at);
    this.draw();
  }

  zoom(factor, around = this.view.at) {
    const { begin, end, at } = this.view;
    this.show(around - (around - begin) * factor, around + (end - around) * factor, at);
  }

  move(by) {
    const { begin, end, at } = this.view;
    this.show(begin + by, end + by, at + by);
  }

  /** Show a moment, and move the window if it is outside. */
  seek(at, length = this.view.end - this.view.begin) {
    const { begin, end } = this.view;
    if (at >= begin && at <= end && length >= end - begin) this.show(begin, end, at);
    else this.show(at - length / 3, at + (2 * length) / 3, at);
  }

  /** To the next moment at which a message is sent or arrives, or to the one before.  False if there is none. */
  step(forward) {
    const { view, model } = this;
    let found = forward ? Infinity : -1;
    const consider = (i) => {
      if (!view.shows(i) || (view.own.length && model.operation[i] !== view.operation)) return;
      for (const at of [model.sent[i], model.arrival[i]])
        if (forward ? at > view.at + 0.5 && at < found : at < view.at - 0.5 && at > found) found = at;
    };
    if (forward) for (let i = search(model.latest, view.at); model.sent[i] < found; i++) consider(i);
    else for (let i = search(model.sent, view.at) - 1; model.latest[i] > found; i--) consider(i);
    if (found < 0 || found > model.length) return false;
    this.seek(found);
    return true;
  }

  /** The message that is sent or arrives at this moment, if there is one. */
  #stepInWords() {
    const { view, model } = this, [first, last] = model.between(view.at - 2, view.at + 2), found = [];
    if (this.present && this.speed !== 0) return "";
    for (let i = first; i < last; i++) {
      if (!view.shows(i) || (view.own.length && model.operation[i] !== view.operation)) continue;
      const [from, to] = model.nodes.ends(i).map((id) => model.nodes.name(id));
      if (Math.abs(model.sent[i] - view.at) <= 1) found.unshift(`${from} → ${to}, sent: ${model.says(i)}`);
      else if (Math.abs(model.arrival[i] - view.at) <= 1) found.push(`${from} → ${to}, ${model.lost(i) ? "lost" : "arrived"}: ${model.says(i)}`);
    }
    return found.length > 1 ? `${found[0]} (and ${found.length - 1} more at this moment)` : (found[0] ?? "");
  }

  play(on = !this.timer) {
    cancelAnimationFrame(this.timer);
    this.timer = 0;
    this.find("play").textContent = on ? "■ Stop" : "▶ Play";
    if (!on) return this.draw();
    if (this.view.at >= this.model.length) this.seek(0);
    let last = performance.now();
    const next = (now) => {
      const { view } = this, { begin, end } = view, length = end - begin;
      const at = view.at + (Math.max(0, now - last) * length) / 9000; // the window in nine seconds
      last = now;
      if (at <= end) view.at = at;
      else if (view.own.length) view.at = begin; // an operation is shown again and again
      else if (end < this.model.length) view.show(end, end + length, at);
      else return this.play(false);
      this.animate(now);
      this.timer = requestAnimationFrame(next);
    };
    this.timer = requestAnimationFrame(next);
  }

  follow(operation) {
    const o = this.model.operations;
    this.view.follow(operation);
    if (operation < 0) return this.draw();
    const begin = o.begin[operation], end = Math.max(o.end[operation], begin + 10), margin = Math.max(50, (end - begin) / 12);
    this.show(begin - margin, end + margin, end);
  }

  /** Follow the first recorded operation that begins after the moment, or else the last one. */
  #followNext() {
    const { view, model } = this, { begin } = model.operations, since = view.operation < 0 ? view.at : begin[view.operation];
    const recorded = [...model.own.keys()].sort((a, b) => begin[a] - begin[b]);
    this.follow(recorded.find((i) => begin[i] > since) ?? recorded.at(-1) ?? -1);
  }

  select(node, peer = -1) {
    Object.assign(this.view, { node, peer });
    this.draw();
  }

  /** To the moment of a line, closely enough to see single messages, and to the node that it begins with. */
  #goTo(button) {
    const { view, model } = this, length = view.end - view.begin;
    if (!button.closest(".hops")) {
      view.follow(-1);
      const node = model.nodes.byAddress.get(/^[^\s,]*/.exec(button.lastChild.textContent)[0]);
      if (node != null) this.select(node);
    }
    this.seek(Number(button.dataset.at), length > 200000 && !view.own.length ? 50000 : length);
  }

  // -- what is clicked ----------------------------------------------------------------------------------

  on(name, event, listener, options) {
    this.find(name).addEventListener(event, listener, options);
  }

  #listen() {
    this.on("play", "click", () => this.play());
    this.on("back", "click", () => this.step(false));
    this.on("next", "click", () => this.step(true));
    this.on("closer", "click", () => this.zoom(0.5));
    this.on("wider", "click", () => this.zoom(2));
    this.on("whole", "click", () => this.show(0, this.model.length, this.view.at));
    this.on("retries", "change", (event) => ((this.view.retries = event.target.checked), this.draw()));
    this.on("operation", "click", () => this.#followNext());
    this.on("unfollow", "click", () => this.follow(-1));
    this.on("copy", "click", () => this.#copy());
    this.on("save", "click", () => this.save());
    this.article.addEventListener("click", ({ target }) => target.closest("button[data-at]") && this.#goTo(target.closest("button")));
    this.#listenToWindow();
    this.#listenToSystem();
    this.#listenToCharts();
  }

  #listenToSystem() {
    this.on("system", "click", (event) => {
      const { node, peer } = this.system.hit(event.offsetX, event.offsetY) ?? { node: -1 };
      this.select(node, peer);
    });
    this.on("system", "keydown", (event) => {
      const by = { ArrowDown: 1, ArrowUp: -1 }[event.key], { ids } = this.model.nodes;
      if (!by) return;
      event.preventDefault();
      this.select(ids.at((Math.max(0, ids.indexOf(this.view.node)) + by) % ids.length));
    });
    this.#tip("system", (x, y) => {
      const hit = this.system.hit(x, y);
      return hit ? [hit.node, hit.peer].filter((id) => id >= 0).map((id) => this.model.nodes.name(id)).join(" – ") : "";
    });
  }

  #listenToCharts() {
    this.#drag("latency", (from, to) => {
      this.view.follow(this.model.many ? this.view.operation : -1);
      this.show(this.latency.at(Math.min(from, to)), this.latency.at(Math.max(from, to)));
    }, (x, y) => {
      const operation = this.latency.hit(x, y), length = this.view.end - this.view.begin, at = this.latency.at(x);
      if (operation >= 0) this.follow(operation);
      else this.show(at - length / 2, at + length / 2, at);
    });
    let held = null;
    this.#drag("spacetime", null, (x, y) => {
      const { view, model } = this, message = this.spacetime.hit(x, y), operation = message < 0 ? -1 : model.operation[message];
      if (operation >= 0 && !model.many) view.follow(operation);
      this.show(view.begin, view.end, this.spacetime.at(x));
    }, (x, first) => {
      if (first) held = { x, ...this.view };
      const by = ((held.x - x) * (held.end - held.begin)) / (this.spacetime.width - this.spacetime.left);
      this.show(held.begin + by, held.end + by, held.at + by);
    });
    this.on("spacetime", "wheel", (event) => {
      if (!event.ctrlKey && Math.abs(event.deltaX) < Math.abs(event.deltaY) && !event.shiftKey) return; // the page scrolls
      event.preventDefault();
      if (event.ctrlKey) this.zoom(Math.exp(event.deltaY / 200), this.spacetime.at(event.offsetX));
      else this.move(((event.deltaX || event.deltaY) * (this.view.end - this.view.begin)) / 800);
    }, { passive: false });
    this.#tip("latency", (x, y) => {
      const i = this.latency.hit(x, y), o = this.model.operations;
      return i < 0 ? "" : `${this.model.asked(i)}: ${o.outcome[i] ? `failed (${this.model.texts[o.got[i]]})` : "succeeded"} after ${span(o.end[i] - o.begin[i])}`;
    });
    this.#tip("spacetime", (x, y) => {
      const i = this.spacetime.hit(x, y), { model } = this;
      return i < 0 ? "" : `${model.label(model.source[i])} → ${model.label(model.target[i])}: ${model.says(i)}${model.lost(i) ? " (lost)" : ""}`;
    });
  }

  #listenToWindow() {
    const bar = this.find("window"), thumb = this.find("thumb");
    let held = null;
    const to = (x) => {
      const { view, model } = this;
      const rest = bar.clientWidth - thumb.clientWidth, length = view.end - view.begin;
      const begin = rest > 0 ? ((x - held) / rest) * (model.length - length) : 0, part = view.at - view.begin;
      this.show(begin, begin + length, begin + part);
    };
    bar.addEventListener("pointerdown", (event) => {
      const x = event.clientX - bar.getBoundingClientRect().left, left = thumb.offsetLeft;
      held = x >= left && x <= left + thumb.clientWidth ? x - left : thumb.clientWidth / 2;
      bar.setPointerCapture(event.pointerId);
      to(x);
    });
    bar.addEventListener("pointermove", (event) => held !== null && to(event.clientX - bar.getBoundingClientRect().left));
    for (const name of ["pointerup", "pointercancel"]) bar.addEventListener(name, () => (held = null));
    bar.addEventListener("keydown", (event) => {
      const by = { ArrowLeft: -0.25, ArrowRight: 0.25, PageUp: -1, PageDown: 1 }[event.key];
      if (by) event.preventDefault(), event.stopPropagation(), this.move(by * (this.view.end - this.view.begin));
    });
  }

  /** A drag over a canvas, or a click on it. */
  #drag(name, dragged, clicked, moving) {
    const canvas = this.find(name);
    let from = null, far = false;
    canvas.addEventListener("pointerdown", (event) => ((from = event.offsetX), (far = false), event.pointerType === "mouse" && canvas.setPointerCapture(event.pointerId)));
    canvas.addEventListener("pointermove", (event) => {
      if (from === null || (!far && Math.abs(event.offsetX - from) < 5)) return;
      moving?.(event.offsetX, !far);
      far = true;
    });
    canvas.addEventListener("pointerup", (event) => {
      if (from === null) return;
      if (far) dragged?.(from, event.offsetX);
      else clicked(event.offsetX, event.offsetY);
      from = null;
    });
    canvas.addEventListener("pointercancel", () => (from = null));
  }

  #tip(name, says) {
    const canvas = this.find(name);
    canvas.addEventListener("pointermove", (event) => {
      const text = event.buttons ? "" : says(event.offsetX, event.offsetY);
      if (canvas.title !== text) canvas.title = text;
      canvas.style.cursor = text ? "pointer" : "";
    });
  }

  // -- faults and files ---------------------------------------------------------------------------------

  /** The selected process or connection, as `--fault` names it. */
  get selected() {
    const { node, peer } = this.view, { nodes, parts } = this.model;
    return [node, peer].filter((id) => id >= 0).map((id) => (id === CLIENTS ? "client" : parts[nodes.part(id)].name)).sort().join("|");
  }

  /** What can be done to the selected process or connection: add its fault to the command, or take it back. */
  actions() {
    if (!this.find("command").dataset.takesFaults) return [];
    const link = this.view.peer >= 0, what = `${link ? "partition" : "crash"}:${this.selected}`;
    const known = this.faults.some((fault) => fault.startsWith(`${what}@`));
    return [{ text: known ? "Remove the fault" : `${link ? "Cut" : "Kill"} it in the next run`, act: () => this.#toggle(what) }];
  }

  #toggle(what) {
    const command = this.find("command"), { model, view } = this, seconds = (us) => Number((us / 1e6).toFixed(2));
    const others = this.faults.filter((fault) => !fault.startsWith(`${what}@`));
    const added = `${what}@${seconds(view.at)}-${seconds(Math.min(model.run.duration, view.at + 2e6))}`;
    this.faults = others.length < this.faults.length ? others : [...others, added];
    const quoted = (fault) => (/^[\w:@.-]+$/.test(fault) ? fault : `'${fault.replaceAll("'", `'"'"'`)}'`);
    showCommand(command, [command.dataset.line, ...this.faults.map((fault) => `--fault ${quoted(fault)}`)].join(" "));
    this.find("copy").textContent = "Copy";
    this.find("status").textContent = this.faults.length ? "The command at the bottom of the page repeats the run with your faults." : "";
    this.draw();
  }

  async #copy() {
    const command = this.find("command");
    try {
      await navigator.clipboard.writeText(command.textContent);
      this.find("copy").textContent = "Copied";
    } catch {
      getSelection().selectAllChildren(command); // a page from disk may not write to the clipboard
    }
  }

  save() {
    this.download(new Blob([JSON.stringify(this.recording)]));
  }

  /** Hand a recording to the browser, as a file for `polyarch view`. */
  download(blob) {
    const link = Object.assign(element("a"), { href: URL.createObjectURL(blob), download: "recording.json" });
    link.click();
    this.find("status").textContent = "To open the saved recording, run: polyarch view recording.json";
  }

  key(event) {
    const act = { " ": () => this.play(), ArrowLeft: () => this.step(false), ArrowRight: () => this.step(true), "+": () => this.zoom(0.5), "-": () => this.zoom(2), Escape: () => (this.follow(-1), this.select(-1)) }[event.key];
    if (act) event.preventDefault(), act();
  }

  // -- links --------------------------------------------------------------------------------------------

  get link() {
    const { begin, end, at, operation, node } = this.view;
    return { from: Math.round(begin), to: Math.round(end), at: Math.round(at), ...(operation >= 0 && { op: operation }), ...(node >= 0 && { node }) };
  }

  set link({ from, to, at, op, node }) {
    const { view, model } = this;
    if (from != null && to != null) {
      this.show(Number(from) || 0, Number(to) || 0, Number(at ?? from) || 0);
      view.follow(-1);
      view.node = -1;
    }
    if (model.operations.begin[op] != null) view.follow(Number(op));
    if (model.nodes.ids.includes(Number(node))) view.node = Number(node);
  }
}
