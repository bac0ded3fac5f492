// What is selected, in words: a node's state and its own events, and an operation's path.

import { element, refill, timedLine } from "./canvas.js";
import { CLIENTS } from "./nodes.js";
import { span } from "./times.js";

const HOPS = 60, EVENTS = 30, NAMES = 24; // the most that are listed

export class Inspector {
  constructor(page) {
    this.page = page;
    this.find = page.find;
    const node = this.find("node"), peer = this.find("peer"), number = (select) => (select.value === "" ? -1 : Number(select.value));
    node.addEventListener("change", () => page.select(number(node)));
    peer.addEventListener("change", () => page.select(page.view.node, number(peer)));
    for (const select of [node, peer]) for (const event of ["focus", "pointerdown"]) select.addEventListener(event, () => this.#offer(select, true));
    this.buttons = [0, 1].map((i) => {
      const button = element("button");
      button.addEventListener("click", () => this.actions[i].act());
      return button;
    });
    this.find("faults").append(...this.buttons);
  }

  /** Fill a list of nodes.  One of very many gets its options when it is used. */
  #offer(select, used = false) {
    const { model: { nodes, many }, view } = this.page, ofPeers = select === this.find("peer"), chosen = ofPeers ? view.peer : view.node;
    select.used ||= used;
    const ids = many && !select.used ? [chosen].filter((id) => id >= 0) : nodes.ids.filter((id) => !ofPeers || nodes.part(id) !== nodes.part(Math.max(0, view.node)));
    const key = [ids.length, ofPeers && view.node, ids[0]];
    if (refill(select, key, () => [new Option("none", ""), ...ids.map((id) => new Option(nodes.name(id), id))]) || select.chosen !== chosen)
      select.value = chosen < 0 ? "" : chosen;
    select.chosen = chosen;
  }

  draw() {
    const { view } = this.page;
    this.#offer(this.find("node"));
    this.#offer(this.find("peer"));
    this.find("other").hidden = view.node < 0;
    this.find("unselected").hidden = view.node >= 0;
    this.actions = view.node < 0 || (view.node === CLIENTS && view.peer < 0) ? [] : this.page.actions();
    this.buttons.forEach((button, i) => {
      button.hidden = i >= this.actions.length;
      if (!button.hidden && button.textContent !== this.actions[i].text) button.textContent = this.actions[i].text;
    });
    const facts = view.node < 0 ? [] : this.#facts();
    refill(this.find("state"), facts, () => facts.flatMap(([name, value]) => [element("dt", name), element("dd", value)]));
    const events = view.node < 0 ? [] : this.page.model.nodes.list[view.node].events.filter(({ at }) => at <= view.at).slice(-EVENTS).reverse().map((event) => ({ ...event, text: this.#renamed(event.text) }));
    refill(this.find("own-events"), events, () => events.map(timedLine));
    this.#path();
  }

  /** A text in which the only process of a role has the name that the picture gives it. */
  #renamed(text) {
    const { roles } = this.page.model;
    return text.replace(/(\S+)-0\b/g, (name, role) => (roles.get(role) === 1 ? role : name));
  }

  #facts() {
    const { model, view: { node, at } } = this.page, { nodes } = model;
    const { role, group, links = {}, knows = {}, state = {}, cells, owns } = nodes.picture(node, at);
    const listed = (to) => {
      const names = [to].flat().filter(Boolean).map((name) => this.#renamed(name));
      return names.slice(0, NAMES).join(", ") + (names.length > NAMES ? ` and ${names.length - NAMES} more` : "") || "none";
    };
    const hasState = nodes.list[node].pictures.length > 0;
    const down = { crash: hasState ? "dead; its last state follows" : "dead", pause: "paused" }[nodes.state(node, at)];
    const degrees = (turn) => `${Math.round(360 * turn)}°`, share = ([from, to]) => (100 * ((to - from + 1) % 1 || 1)).toFixed(1);
    const applies = ([name, to]) => name !== role || to.length > 0; // a leader does not lack a leader
    const facts = [
      ["status", down ?? (model.leader(at) === node && !role ? "running, and leads" : "running")],
      role && ["role", role],
      group && ["in", group],
      ...Object.entries(state),
      owns && ["owns", `${share(owns)} % of the keys: the arc from ${degrees(owns[0])} to ${degrees(owns[1])}`],
      ...[...Object.entries(links), ...Object.entries(knows)].filter(applies).map(([name, to]) => [name, listed(to)]),
      cells?.values.length && [cells.name, cells.values.map((value) => (value === true ? "■" : value === false ? "□" : `${value} `)).join("")],
    ];
    if (!hasState) {
      const wires = [...model.wires.values()], names = (those) => listed(those.map((who) => model.label(who)));
      facts.push(["calls", names(wires.filter(({ from }) => from === node).map(({ to }) => to))]);
      facts.push(["called by", names(wires.filter(({ to }) => to === node).map(({ from }) => from))]);
    }
    return facts.filter(Boolean);
  }

  /** The messages of the followed operation in their order.  Requests have the numbers that the picture shows. */
  #path() {
    const { model, view: { operation, own } } = this.page, o = model.operations;
    this.find("path").hidden = this.find("unfollow").hidden = operation < 0;
    refill(this.find("hops"), [operation, own.length], () => {
      const outcome = operation < 0 ? "" : `${o.outcome[operation] ? "failed" : "succeeded"} after ${span(o.end[operation] - o.begin[operation])}`;
      const key = model.key(operation) ? `, with the identifier ${model.key(operation)[1]}` : "";
      this.find("followed").textContent = operation < 0 ? "" : `Following ${model.asked(operation)}${key}: ${outcome}${own.length ? "" : "; none of its messages were recorded"}`;
      let hop = 0;
      const lines = own.slice(0, HOPS).map((i) => {
        const [from, to] = model.nodes.ends(i).map((id) => model.nodes.name(id)), number = model.isReply(i) ? "" : `${++hop}. `;
        return { at: model.sent[i], text: `${number}${from} → ${to}: ${model.says(i)}${model.lost(i) ? " (lost)" : ""}`, tone: model.colour(i) === "bad" ? "bad" : "" };
      });
      if (own.length > HOPS) lines.push({ at: model.sent[own[HOPS]], text: `${(own.length - HOPS).toLocaleString("en")} more messages follow` });
      return lines.map(timedLine);
    });
  }
}
