// The page of a recording.  Without this script it shows its sentences and a still picture.

import { readColours, showCommand } from "./canvas.js";
import { LatencyPicture } from "./latency.js";
import { LivePage } from "./live.js";
import { Model, moment, span } from "./model.js";
import { SpaceTimePicture } from "./spacetime.js";
import { SystemPicture } from "./system.js";

/** The recording, which is in the page: compressed, as text. */
async function recording() {
  const bytes = Uint8Array.from(atob(document.getElementById("recording").textContent.trim()), (c) => c.charCodeAt(0));
  const plain = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"));
  return new Response(plain).json();
}

/** What is shown of a run: a part of its time, a moment in it, and maybe one operation that is followed. */
class View {
  constructor(model) {
    this.model = model;
    this.retries = false;
    const { begin, end, at, operation } = model.told;
    this.show(begin, end, at);
    this.follow(operation);
  }

  show(begin, end, at = (begin + end) / 2) {
    const whole = this.model.length, length = Math.min(whole, Math.max(20, end - begin));
    this.begin = Math.max(0, Math.min(begin, whole - length));
    this.end = this.begin + length;
    this.at = Math.min(Math.max(at, this.begin), this.end);
  }

  follow(operation) {
    this.operation = operation;
    this.own = this.model.own.get(operation) ?? [];
  }

  /** Whether a message is to be seen. */
  shows(i) {
    return this.retries || !this.model.retry[i] || (this.operation >= 0 && this.model.operation[i] === this.operation);
  }
}

class RunPage {
  constructor(article, run, told, changed) {
    this.article = article;
    this.changed = changed;
    this.model = new Model(run, told);
    this.view = new View(this.model);
    this.faults = [];
    this.timer = 0;
    this.find = (name) => article.querySelector(`.${name}`);
    this.system = new SystemPicture(this.find("system"), this.model);
    this.latency = new LatencyPicture(this.find("latency"), this.model);
    this.spacetime = new SpaceTimePicture(this.find("spacetime"), this.model, this.system.order);
    this.#listen();
  }

  // -- drawing ------------------------------------------------------------------------------------------

  /** Draw all again, once before the browser paints. */
  draw() {
    if (this.asked) return;
    this.asked = requestAnimationFrame(() => {
      this.asked = 0;
      if (this.article.hidden) return;
      this.system.draw(this.view);
      this.latency.draw(this.view);
      this.spacetime.draw(this.view);
      this.#say();
      this.changed(this);
    });
  }

  #say() {
    const { view, model } = this, length = view.end - view.begin, operation = view.operation;
    this.find("clock").textContent = moment(view.at, length / 50); // so that a step can be seen
    const all = this.spacetime.all.toLocaleString("en"), peers = this.spacetime.rows.length - 1;
    let hint = `${all} messages in ${span(length)}`;
    if (model.many && view.own.length) hint = `${all} messages; ${peers.toLocaleString("en")} of ${(model.parts.length - model.clients).toLocaleString("en")} processes, in the order in which they were reached`;
    this.find("hint").textContent = hint;
    model.kinds.explain(this.find("kinds"), this.spacetime.topics);
    const o = model.operations, followed = this.find("followed");
    followed.textContent = operation < 0 ? "" : `Following ${model.asked(operation)}: ${o.outcome[operation] ? "failed" : "succeeded"} after ${span(o.end[operation] - o.begin[operation])}${view.own.length ? "" : "; none of its messages were recorded"}`;
    this.find("unfollow").hidden = operation < 0;
    const thumb = this.find("thumb"), track = thumb.parentElement.clientWidth;
    const wide = Math.max(44, (track * length) / model.length), rest = model.length - length;
    thumb.style.width = `${wide}px`;
    thumb.style.left = `${rest > 0 ? ((track - wide) * view.begin) / rest : 0}px`;
    const bar = this.find("window");
    bar.setAttribute("aria-valuemax", Math.round(model.length / 1000));
    bar.setAttribute("aria-valuenow", Math.round(view.begin / 1000));
    bar.setAttribute("aria-valuetext", `${moment(view.begin, length)} to ${moment(view.end, length)}`);
    for (const button of this.article.querySelectorAll(".happened button")) {
      const at = Number(button.dataset.at);
      button.setAttribute("aria-current", Math.abs(at - view.at) <= Math.max(1, length / 1000) ? "true" : "false");
    }
  }

  // -- moving -------------------------------------------------------------------------------------------

  zoom(factor, around = this.view.at) {
    const { begin, end, at } = this.view;
    this.view.show(around - (around - begin) * factor, around + (end - around) * factor, at);
    this.draw();
  }

  move(by) {
    const { begin, end, at } = this.view;
    this.view.show(begin + by, end + by, at + by);
    this.draw();
  }

  /** To the next moment at which a message is sent or arrives, or to the one before. */
  step(forward) {
    const { view, model } = this;
    const [first, last] = model.between(view.begin, view.end);
    let found = forward ? Infinity : -Infinity;
    for (let i = first; i < last; i++) {
      if (!view.shows(i) || (view.own.length && model.operation[i] !== view.operation)) continue;
      for (const at of [model.sent[i], model.arrival[i]])
        if (forward ? at > view.at + 0.5 && at < found : at < view.at - 0.5 && at > found) found = at;
    }
    if (Number.isFinite(found) && found >= view.begin && found <= view.end) view.at = found;
    else this.move((forward ? 1 : -1) * (view.end - view.begin) * 0.5);
    this.draw();
  }

  play(on = !this.timer) {
    cancelAnimationFrame(this.timer);
    this.timer = 0;
    const button = this.find("play");
    button.textContent = on ? "⏸ Pause" : "▶ Play";
    if (!on) return;
    let last = performance.now();
    const next = (now) => {
      const { view } = this, { begin, end } = view;
      view.at += ((now - last) * (end - begin)) / 9000; // the window in nine seconds
      last = now;
      if (view.at > end) view.at = begin;
      this.draw();
      this.timer = requestAnimationFrame(next);
    };
    this.timer = requestAnimationFrame(next);
  }

  follow(operation) {
    const { view, model } = this, o = model.operations;
    view.follow(operation);
    if (operation >= 0) {
      const begin = o.begin[operation], end = Math.max(o.end[operation], begin + 10), margin = Math.max(50, (end - begin) / 12);
      view.show(begin - margin, end + margin, begin + (end - begin) / 2);
    }
    this.draw();
  }

  // -- what is clicked ----------------------------------------------------------------------------------

  #listen() {
    const { view } = this, on = (name, event, listener, options) => this.find(name).addEventListener(event, listener, options);
    on("play", "click", () => this.play());
    on("back", "click", () => this.step(false));
    on("next", "click", () => this.step(true));
    on("closer", "click", () => this.zoom(0.5));
    on("wider", "click", () => this.zoom(2));
    on("whole", "click", () => (view.show(0, this.model.length, view.at), this.draw()));
    on("retries", "change", (event) => ((view.retries = event.target.checked), this.draw()));
    on("unfollow", "click", () => this.follow(-1));
    on("copy", "click", () => this.#copy());
    for (const button of this.article.querySelectorAll(".happened button"))
      button.addEventListener("click", () => this.#goTo(Number(button.dataset.at)));
    this.#listenToWindow();
    this.#drag("latency", (from, to) => {
      const begin = this.latency.at(Math.min(from, to)), end = this.latency.at(Math.max(from, to));
      view.follow(this.model.many ? view.operation : -1);
      view.show(begin, end);
      this.draw();
    }, (x, y) => {
      const operation = this.latency.hit(x, y);
      if (operation >= 0) return this.follow(operation);
      const length = view.end - view.begin, at = this.latency.at(x);
      view.show(at - length / 2, at + length / 2, at);
      this.draw();
    });
    let held = null;
    this.#drag("spacetime", null, (x, y) => {
      const message = this.spacetime.hit(x, y), operation = message < 0 ? -1 : this.model.operation[message];
      view.at = Math.min(view.end, Math.max(view.begin, this.spacetime.at(x)));
      if (operation >= 0 && operation !== view.operation && !this.model.many) return (view.follow(operation), this.draw());
      this.draw();
    }, (x, first) => {
      if (first) held = { x, begin: view.begin, end: view.end, at: view.at };
      const by = ((held.x - x) * (held.end - held.begin)) / (this.spacetime.width - this.spacetime.left);
      view.show(held.begin + by, held.end + by, held.at + by);
      this.draw();
    });
    on("spacetime", "wheel", (event) => {
      if (!event.ctrlKey && Math.abs(event.deltaX) < Math.abs(event.deltaY) && !event.shiftKey) return; // the page scrolls
      event.preventDefault();
      if (event.ctrlKey) this.zoom(Math.exp(event.deltaY / 200), this.spacetime.at(event.offsetX));
      else this.move(((event.deltaX || event.deltaY) * (view.end - view.begin)) / 800);
    }, { passive: false });
    on("system", "click", (event) => this.#break(this.system.hit(event.offsetX, event.offsetY)));
    this.#tip("latency", (x, y) => {
      const i = this.latency.hit(x, y), o = this.model.operations;
      return i < 0 ? "" : `${this.model.asked(i)}: ${o.outcome[i] ? `failed (${this.model.texts[o.got[i]]})` : "succeeded"} after ${span(o.end[i] - o.begin[i])}`;
    });
    this.#tip("spacetime", (x, y) => {
      const i = this.spacetime.hit(x, y), { model } = this;
      return i < 0 ? "" : `${model.label(model.source[i])} → ${model.label(model.target[i])}: ${model.says(i)}${model.lost(i) ? " (lost)" : ""}`;
    });
    this.#tip("system", (x, y) => {
      const hit = this.system.hit(x, y), { model } = this;
      if (!hit) return "";
      return hit.who != null ? `${model.label(hit.who)}: click to kill it in the next run` : `${model.label(hit.from)} – ${model.label(hit.to)}: click to cut this connection in the next run`;
    });
  }

  /** To a line of what happened; as close as it is now, or closer. */
  #goTo(at) {
    const { view, model } = this, length = Math.min(view.end - view.begin, model.length / 4);
    if (at < view.begin || at > view.end) view.show(at - length / 3, at + (2 * length) / 3, at);
    view.at = at;
    this.draw();
  }

  #listenToWindow() {
    const bar = this.find("window"), thumb = this.find("thumb"), { view, model } = this;
    let held = null;
    const to = (x) => {
      const rest = bar.clientWidth - thumb.clientWidth, length = view.end - view.begin;
      const begin = rest > 0 ? ((x - held) / rest) * (model.length - length) : 0, part = view.at - view.begin;
      view.show(begin, begin + length, begin + part);
      this.draw();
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
      if (by) event.preventDefault(), event.stopPropagation(), this.move(by * (view.end - view.begin));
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

  /** Add the fault of what was clicked to the command, or take it back. */
  #break(hit) {
    const command = this.find("command"), { model, view } = this;
    if (!hit || !command.dataset.takesFaults) return;
    const start = (view.at / 1e6).toFixed(2).replace(/\.?0+$/, "") || "0", end = Math.min(model.run.duration / 1e6, view.at / 1e6 + 2);
    const name = (who) => (who < model.clients ? "client" : model.parts[who].name);
    const what = hit.who != null ? `crash:${name(hit.who)}` : `partition:${name(hit.from)}|${name(hit.to)}`;
    const known = this.faults.findIndex((fault) => fault.startsWith(`${what}@`));
    if (known >= 0) this.faults.splice(known, 1);
    else this.faults.push(`${what}@${start}-${end.toFixed(2).replace(/\.?0+$/, "")}`);
    const quoted = (fault) => (/[|>*]/.test(fault) ? `'${fault}'` : fault);
    showCommand(command, [command.dataset.line, ...this.faults.map((fault) => `--fault ${quoted(fault)}`)].join(" "));
    this.find("copy").textContent = "Copy";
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

  key(event) {
    const act = { " ": () => this.play(), ArrowLeft: () => this.step(false), ArrowRight: () => this.step(true), "+": () => this.zoom(0.5), "-": () => this.zoom(2), Escape: () => this.follow(-1) }[event.key];
    if (act) event.preventDefault(), act();
  }

  // -- links --------------------------------------------------------------------------------------------

  get link() {
    const { begin, end, at, operation } = this.view;
    return { from: Math.round(begin), to: Math.round(end), at: Math.round(at), ...(operation >= 0 && { op: operation }) };
  }

  set link({ from, to, at, op }) {
    if (op != null) this.view.follow(Number(op));
    if (from != null && to != null) this.view.show(Number(from), Number(to), Number(at ?? from));
  }
}

class Page {
  constructor({ runs }, told) {
    this.articles = [...document.querySelectorAll("article")];
    this.buttons = [...document.querySelectorAll("nav button")];
    this.runs = runs;
    this.told = told;
    this.pages = new Map();
    for (const code of document.querySelectorAll("code")) showCommand(code, code.textContent);
    this.buttons.forEach((button, i) => button.addEventListener("click", () => this.open(i)));
    for (const card of document.querySelectorAll("[data-open]"))
      card.addEventListener("click", () => this.open(Number(card.dataset.open)));
    addEventListener("hashchange", () => location.hash.slice(1) !== this.written && this.read());
    addEventListener("resize", () => this.now?.draw());
    addEventListener("keydown", (event) => {
      const busy = event.target.closest("button, input, a, [role=slider]") && event.key === " ";
      if (this.now && !busy && !event.ctrlKey && !event.metaKey && !event.altKey) this.now.key(event);
    });
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => (readColours(), this.now?.draw()));
    this.read();
  }

  /** The place that the address names. */
  read() {
    const link = Object.fromEntries(new URLSearchParams(location.hash.slice(1)));
    this.open(Math.min(this.articles.length - 1, Math.max(0, Number(link.run) || 0)), link);
  }

  open(number, link = {}) {
    this.now?.play(false);
    this.articles.forEach((article, i) => (article.hidden = i !== number));
    this.buttons.forEach((button, i) => button.setAttribute("aria-pressed", i === number));
    this.number = number;
    const article = this.articles[number], run = article.dataset.run;
    this.now = null;
    if (run == null) return this.write({});
    if (!this.pages.has(number)) this.pages.set(number, new RunPage(article, this.runs[run], this.told[run], (page) => page === this.now && !page.timer && this.write(page.link)));
    this.now = this.pages.get(number);
    this.now.link = link;
    this.now.draw();
  }

  write(link) {
    const words = new URLSearchParams({ ...(this.articles.length > 1 && { run: this.number }), ...link }).toString();
    clearTimeout(this.writing);
    this.writing = setTimeout(() => {
      this.written = words;
      if (location.hash.slice(1) !== words) history.replaceState(null, "", `#${words}`);
    }, 150);
  }
}

const steered = document.querySelector(".steered");
if (steered) {
  readColours();
  document.documentElement.classList.add("live");
  window.polyarch = new LivePage(steered);
} else if (typeof DecompressionStream === "function") {
  recording().then(({ recording, told }) => {
    document.documentElement.classList.add("live");
    readColours();
    window.polyarch = new Page(recording, told);
  });
}

