// <live-matches>: follows the chosen matches of a topic. If the node stops answering, it continues at another one, exactly
// where it was: positions in a topic are the same on all nodes. Only topics that everybody may read can be followed there,
// because browsers do not send this site's session to other addresses.

import { ROOT, href } from "./addresses.js";
import { pause } from "./api.js";
import { component, h } from "./dom.js";
import { agoView, tellTimes } from "./times.js";
import { t } from "./words.js";

const ENTRIES_MAX = 6; // events of a match
const FIELD_MAX = 200; // characters
const DRAW_MS = 250; // between two changes of the page; a busy match has many events in a second
const ANSWER_MS = 3000; // a node that has not answered by then is left
const AGAIN_MS = 500; // before the next node; then twice as long, up to AGAIN_MS_MAX
const AGAIN_MS_MAX = 10000;
const QUIET_MS = 20000; // without an event; then ask whether the node still answers

function textOf(value) {
  return typeof value === "string" ? value.trim().slice(0, FIELD_MAX) : typeof value === "number" ? String(value) : "";
}

function matchView({ key, title, score, clock, entries }) {
  const lines = entries.map((one) => {
    const when = h("span", { class: "hint" }, one.clock || agoView(one.time));
    return h("li", {}, when, " ", h("span", { dir: "auto" }, one.text));
  });
  const now = h("p", { class: "score" }, h("strong", { dir: "auto" }, score), " ", h("span", { dir: "auto" }, clock));
  return h("li", {}, h("h2", { dir: "auto" }, title || key), now, h("ol", {}, lines));
}

class LiveMatches extends HTMLElement {
  connectedCallback() {
    this.places = [location.origin + ROOT, ...this.dataset.others.split(" ").filter(Boolean)];
    this.place = 0;
    this.wait = AGAIN_MS;
    this.list = this.querySelector(".matches");
    this.status = this.querySelector("[role=status]");
    this.querySelector("form")?.addEventListener("change", () => this.choose());
    this.take(JSON.parse(this.dataset.state));
    this.follow();
    // A page with a connection could not stay in memory for the way back.
    addEventListener("pagehide", () => this.stop());
    addEventListener("pageshow", (event) => event.persisted && this.choose());
  }

  take({ matches, next }) {
    this.shown = new Map(matches.map((match) => [match.key, match]));
    this.next = next;
    this.seen = new Map(); // partition → the offset of its latest record
    this.draw();
  }

  get query() {
    return [...this.shown.keys()].map((key) => ["key", key]);
  }

  /** Show other matches. Their choice is in the address of the page. */
  async choose() {
    this.stop();
    const turn = (this.turn = {});
    const chosen = [...this.querySelectorAll("input:checked")].map((box) => ["key", box.value]);
    const query = new URLSearchParams([["topic", this.dataset.topic], ...chosen]);
    history.replaceState(history.state, "", `${href("/live")}?${query}`);
    while (turn === this.turn) {
      try {
        const answer = await fetch(`${this.places[this.place]}/live/state?${query}`, { signal: AbortSignal.timeout(ANSWER_MS) });
        if (!answer.ok) throw new Error(`status ${answer.status}`);
        const state = await answer.json();
        if (turn !== this.turn) return;
        this.take(state);
        this.follow();
        return;
      } catch {
        await this.turnAway(turn);
      }
    }
  }

  follow() {
    this.stop();
    if (!this.shown.size) return;
    const turn = (this.turn = {});
    const query = new URLSearchParams([["from", this.next], ...this.query]);
    const source = new EventSource(`${this.places[this.place]}/v1/topics/${encodeURIComponent(this.dataset.topic)}/records?${query}`);
    this.source = source;
    const leave = async () => {
      this.stop();
      await this.turnAway(turn);
      if (turn === this.turn) this.follow();
    };
    this.timer = setTimeout(leave, ANSWER_MS);
    const answered = () => {
      clearTimeout(this.timer);
      this.timer = setTimeout(() => this.follow(), QUIET_MS);
    };
    source.addEventListener("open", () => {
      answered();
      this.wait = AGAIN_MS;
      this.tell();
    });
    source.addEventListener("error", leave);
    source.addEventListener("record", (event) => {
      answered();
      this.next = event.lastEventId || this.next;
      this.add(JSON.parse(event.data));
    });
  }

  stop() {
    clearTimeout(this.timer);
    this.source?.close();
    this.source = null;
  }

  /** Wait a moment, and choose the next node. */
  async turnAway(turn) {
    this.status.textContent = t("live_lost");
    await pause(this.wait);
    if (turn !== this.turn) return;
    this.wait = Math.min(2 * this.wait, AGAIN_MS_MAX);
    this.place = (this.place + 1) % this.places.length;
  }

  tell() {
    const place = this.places[this.place];
    if (this.place === 0) {
      this.status.textContent = t("live_now");
      return;
    }
    const there = h("a", { href: `${place}/live${location.search}` }, place.replace(/^https?:\/\//, ""));
    this.status.replaceChildren(t("live_elsewhere"), " ", there);
  }

  add({ partition, offset, key, value, time }) {
    const match = this.shown.get(key);
    if (!match || offset <= (this.seen.get(partition) ?? -1)) return;
    this.seen.set(partition, offset);
    for (const name of ["title", "score", "clock"]) match[name] = textOf(value?.[name]) || match[name];
    const text = textOf(value?.text);
    if (text) match.entries = [{ text, clock: textOf(value.clock), time }, ...match.entries].slice(0, ENTRIES_MAX);
    this.drawing ??= setTimeout(() => this.draw(), DRAW_MS);
  }

  draw() {
    clearTimeout(this.drawing);
    this.drawing = undefined;
    const views = [...this.shown.values()].map(matchView);
    this.list.replaceChildren(...(views.length ? views : [h("li", { class: "empty-line" }, t("live_none"))]));
    tellTimes(this.list);
  }
}

component("live-matches", LiveMatches);
