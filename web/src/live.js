// The page of a run that goes on: that of a recording which grows.  Reports come as Server-Sent Events, and clicks
// go back as orders.

import { refill, showCommand, timedLine } from "./canvas.js";
import { GrowingModel } from "./growing.js";
import { LatencyPicture } from "./latency.js";
import { RunPage } from "./run.js";
import { ThroughputPicture } from "./throughput.js";

const LATE = 200000; // live processes tell later what they did
const ENDED = "The run has ended.";
const UNDO = { crash: "Revive", pause: "Unfreeze", partition: "Reconnect", delay: "Stop delaying" };

/** Listen to the run.  `begin` starts the page, once there is something to show. */
export function connect(article, begin) {
  const events = new EventSource("events"), say = (name, text) => (article.querySelector(`.${name}`).textContent = text);
  const on = (name, listener) => events.addEventListener(name, (event) => listener(JSON.parse(event.data)));
  let page = null;
  const ending = () => {
    say("status", `${ENDED} Its results are being checked; you can go on looking.`);
    page?.end();
  };
  navigator.serviceWorker?.register("reload.js").catch(() => null); // private windows may refuse
  on("everything", (report) => {
    if (page) page.restart(report);
    else begin((_, changed) => (page = new LivePage(article, report, changed)));
    if (report.ending) ending();
  });
  on("report", (report) => page?.take(report));
  on("ending", ending);
  on("recording", (html) => {
    events.close();
    page?.close();
    replacePage(html);
  });
  events.addEventListener("error", () => say("problem", "The run has ended without a recording, or is not responding."));
}

/** Become the page of the whole recording, and keep it for a reload, which the server will not answer. */
function replacePage(html) {
  const ended = html.replace('role="status">', `role="status">${ENDED} This is its whole recording, which lasts until you close the tab, unless you save it.`);
  document.open();
  document.write(ended);
  document.close();
  try {
    sessionStorage.setItem(location.pathname, ended);
  } catch {
    addEventListener("beforeunload", (event) => event.preventDefault()); // it is too large, so the browser asks first
  }
}

class LivePage extends RunPage {
  constructor(article, everything, changed) {
    const model = new GrowingModel(everything);
    model.add(everything);
    Object.assign(model.told, { begin: everything.now, end: everything.now, at: everything.now });
    super(article, model, null, changed);
    /** Whether the page shows the present, and moves on with it. */
    this.present = true;
    this.find("flow").hidden = false;
    this.throughput = new ThroughputPicture(this.find("throughput"));
    this.#status(everything);
    this.#listen();
    this.frame = requestAnimationFrame((now) => this.#keepUp(now));
  }

  /** Start again with everything so far, of which older parts may have been thinned out. */
  restart(everything) {
    const { link } = this, { begin, end, at, peer, retries } = this.view, model = new GrowingModel(everything);
    model.add(everything);
    this.open(model);
    this.view.show(begin, end, at);
    this.link = link;
    Object.assign(this.view, { node: link.node ?? -1, peer, retries });
    this.#status(everything);
  }

  take(report) {
    this.model.add(report);
    this.#status(report);
  }

  /** Show the state of the run, so that the controls have its values even after a reload. */
  #status({ now, told, totals, command, rate, load, speed, pace, problem, ordered, advice }) {
    for (const total of totals) this.throughput.add(...total);
    if (told) this.#tell(told);
    if (advice != null && advice !== this.advice) this.find("advice").textContent = this.advice = advice;
    this.#showLag(now, speed);
    if (command !== this.command) showCommand(this.find("command"), (this.command = command));
    this.find("problem").textContent = problem;
    this.find("time").hidden = speed == null;
    this.find("load").hidden = rate == null;
    if (pace !== this.pace) this.find("speed").value = pace;
    if (load !== this.load) {
      this.find("rate").value = Math.log10(load);
      this.#showLoad(rate * load);
    }
    const until = Math.max(0, now - (speed == null ? LATE : 0));
    this.from = this.until ?? until;
    this.came = performance.now();
    Object.assign(this, { until, rate, load, speed, pace, ordered, stale: true });
  }

  #tell({ headline, note, happened }) {
    const title = this.article.querySelector("h1"), list = this.find("happened");
    if (title.textContent !== headline) title.textContent = headline;
    this.find("note").textContent = note;
    this.find("nothing").hidden = happened.length > 0;
    const atTheEnd = list.scrollTop + list.clientHeight >= list.scrollHeight - 8, focused = list.contains(document.activeElement) && document.activeElement.dataset.at;
    if (!refill(list, happened, () => happened.map(timedLine))) return;
    if (focused) list.querySelector(`[data-at="${focused}"]`)?.focus({ preventScroll: true });
    if (atTheEnd && this.present) list.scrollTop = list.scrollHeight;
  }

  /** Say so if the simulation has not kept up with its speed during the last two seconds. */
  #showLag(now, speed) {
    const real = performance.now(), since = this.timed;
    if (since && since.speed === speed && real - since.real < 2000) return;
    const share = speed && since?.speed === speed ? (now - since.now) / (1000 * speed * (real - since.real)) : 1;
    this.find("behind").textContent = share < 0.8 ? `runs at only ${Math.round(100 * share)} % of the chosen speed` : "";
    this.timed = { now, real, speed };
  }

  #showLoad(rate) {
    this.find("load").querySelector("output").textContent = `${Number(rate.toPrecision(3)).toLocaleString("en")} operations/s`;
  }

  /** Move on with the run, also between two reports.  A slow browser skips reports, and still takes clicks. */
  #keepUp(now) {
    this.frame = requestAnimationFrame((next) => this.#keepUp(next));
    if (this.present) {
      const at = this.speed === 0 ? this.until : Math.min(this.until, this.from + Math.max(0, now - this.came) * 1000 * (this.speed ?? 1));
      if (at === this.view.at && !this.stale) return;
      this.view.show(at - Math.max(20000, this.pace * 1e6), at, at);
    }
    if (!this.timer && (this.present || (this.stale && !(now < this.chartsDue)))) this.animate(now);
  }

  paintCharts() {
    if (this.latency.count < this.model.numbers.length) this.latency = new LatencyPicture(this.find("latency"), this.model);
    super.paintCharts();
    this.throughput.draw(this.model);
    this.find("per-second").textContent = this.throughput.now;
    this.find("stop").textContent = this.#paused ? "Resume" : "Pause";
    this.find("present").hidden = this.present || this.speed == null;
    this.find("play").hidden = this.present;
    this.stale = false;
  }

  /** Real processes cannot be paused, so there only the picture stands still. */
  get #paused() {
    return this.speed == null ? !this.present : this.speed === 0;
  }

  /** Whoever moves in time leaves the present, and the run goes on. */
  show(begin, end, at) {
    this.present = false;
    super.show(begin, end, at);
  }

  #toPresent() {
    this.play(false);
    this.view.follow(-1);
    this.present = this.stale = true;
  }

  play(on) {
    if (this.present && on === undefined) this.#pauseOrResume(); // by the space bar
    else super.play(on);
  }

  /** Beyond the last message, a simulation is advanced to its next one. */
  step(forward) {
    if (!forward) this.seek(this.view.at); // leave the present, even if earlier messages have been thinned out
    if (!(forward && this.present) && super.step(forward)) return true;
    if (!forward || this.speed == null || this.view.own.length) return false;
    this.#toPresent();
    this.#order({ do: "speed", amount: 0 }).then(() => this.#order({ do: "step" }));
    return true;
  }

  #pauseOrResume() {
    const paused = this.#paused;
    if (paused) this.#toPresent();
    else if (this.speed == null) this.seek(this.view.at);
    if (this.speed != null) this.#order({ do: "speed", amount: paused ? Number(this.find("speed").value) : 0 });
  }

  /** The load is over, so the run takes no more orders. */
  end() {
    this.ended = true;
    for (const name of ["stop", "speed", "rate", "save"]) this.find(name).disabled = true;
    this.draw();
  }

  /** Stop drawing.  The recording's page opens where this one was. */
  close() {
    for (const request of [this.frame, this.timer, this.asked]) cancelAnimationFrame(request);
    clearTimeout(window.polyarch.writing);
    const { op, ...link } = super.link; // operations have other numbers there
    history.replaceState(null, "", `#${new URLSearchParams(link)}`);
  }

  // -- orders -------------------------------------------------------------------------------------------

  async #order(order) {
    const answer = await fetch(location.pathname, { method: "POST", body: JSON.stringify(order) }).catch(() => null);
    if (!answer?.ok) this.find("problem").textContent = "The run is not responding.";
  }

  actions() {
    const what = this.selected, action = (text, kind) => ({ text, act: () => this.#order({ do: kind, what, amount: 0.1 }) });
    if (this.ended) return [];
    if (Object.hasOwn(this.ordered, what)) return [action(UNDO[this.ordered[what]], this.ordered[what])];
    if (this.view.peer >= 0) return [action("Cut", "partition"), action("Delay by 0.1 s", "delay")];
    return this.model.nodes.state(this.view.node, this.model.length) ? [] : [action("Kill", "crash"), action("Freeze", "pause")];
  }

  async save() {
    this.find("status").textContent = "Writing the recording so far…";
    const answer = await fetch("recording").catch(() => null);
    if (answer?.ok) this.download(await answer.blob());
    else if (!this.ended) this.find("status").textContent = "The recording could not be saved, because the run is not responding.";
  }

  #listen() {
    const factor = () => Number((10 ** this.find("rate").value).toPrecision(2));
    this.on("stop", "click", () => this.#pauseOrResume());
    this.on("present", "click", () => this.#toPresent());
    this.on("speed", "change", () => this.#order({ do: "pace", amount: Number(this.find("speed").value) }));
    this.on("rate", "input", () => this.#showLoad(this.rate * factor()));
    this.on("rate", "change", () => this.#order({ do: "load", amount: factor() }));
  }

  // -- links, which name an operation by its number --------------------------------------------------------

  get link() {
    const { op, node, ...times } = super.link;
    return { ...(!this.present && times), ...(op != null && { op: this.model.numbers[op] }), ...(node != null && { node }) };
  }

  set link(link) {
    super.link = { ...link, op: this.model.operationAt.get(Number(link.op)) };
  }
}
