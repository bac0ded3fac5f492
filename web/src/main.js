// The page of a recording, or of a run that goes on.  Without this script it shows its sentences and a still picture.

import { readColours, showCommand } from "./canvas.js";
import { connect } from "./live.js";
import { Model } from "./model.js";
import { RunPage } from "./run.js";

/** The recording, which is in the page: compressed, as text. */
async function recording() {
  const bytes = Uint8Array.from(atob(document.getElementById("recording").textContent.trim()), (c) => c.charCodeAt(0));
  const plain = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"));
  return new Response(plain).json();
}

class Page {
  /** `pageOf`: makes the page of an article's run, given the function that it calls after each drawing. */
  constructor(pageOf) {
    this.articles = [...document.querySelectorAll("article")];
    this.buttons = [...document.querySelectorAll("nav button")];
    this.pageOf = pageOf;
    this.pages = new Map();
    for (const code of document.querySelectorAll("code")) showCommand(code, code.textContent);
    this.buttons.forEach((button, i) => button.addEventListener("click", () => this.open(i)));
    for (const card of document.querySelectorAll("[data-open]"))
      card.addEventListener("click", () => this.open(Number(card.dataset.open)));
    addEventListener("hashchange", () => location.hash.slice(1) !== this.written && this.read());
    addEventListener("resize", () => this.now?.draw());
    addEventListener("keydown", (event) => {
      const busy = event.target.closest(event.key === " " ? "button, input, select, a, [role=slider]" : "select, [type=range]");
      if (this.now && !busy && !event.ctrlKey && !event.metaKey && !event.altKey) this.now.key(event);
    });
    addEventListener("click", (event) => this.#clicked(event), true);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => (readColours(), this.now?.draw()));
    this.read();
  }

  #clicked(event) {
    // A button that was clicked with the mouse must not take the space bar, which pauses.
    if (event.detail) document.activeElement?.closest("button")?.blur();
    // The second half of a double click would undo a fault, or hit whatever has moved into its button's place.
    if (event.detail > 1 && this.faulted) event.stopPropagation();
    else this.faulted = Boolean(event.target.closest(".faults button"));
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
    if (!this.pages.has(number)) this.pages.set(number, this.pageOf(article, (page) => page === this.now && !page.timer && this.write(page.link)));
    this.now = this.pages.get(number);
    this.now.link = link;
    this.now.draw();
  }

  write(link) {
    const words = new URLSearchParams({ ...(this.articles.length > 1 && { run: this.number }), ...link }).toString();
    if (words === this.next) return;
    this.next = words;
    clearTimeout(this.writing);
    this.writing = setTimeout(() => {
      this.written = words;
      if (location.hash.slice(1) !== words) history.replaceState(null, "", `#${words}`);
    }, 150);
  }
}

function begin(pageOf) {
  document.documentElement.classList.add("live");
  readColours();
  window.polyarch = new Page(pageOf);
}

const steered = document.querySelector(".steered");
if (steered) connect(steered, begin);
else if (typeof Map.groupBy === "function")
  recording().then(({ recording, told }) => {
    begin((article, changed) => new RunPage(article, new Model(recording.runs[article.dataset.run], told[article.dataset.run]), recording, changed));
  });
