// <cluster-view>: keeps the cluster page current. The server renders the page; this script changes only the texts, classes
// and shapes that differ, so that nothing flickers or loses focus.

import { announce, ask } from "./announce.js";
import { href } from "./addresses.js";
import { call, pause } from "./api.js";
import { component, h, hold, isHeld } from "./dom.js";
import { problemText } from "./problems.js";
import { agoView, tellTimes } from "./times.js";
import { language, t } from "./words.js";

const EVERY_MS = 2000;
const OVERVIEW = "/v1/admin/cluster/overview";
const PAGE = "/admin/cluster";
const rate = new Intl.NumberFormat(language, { maximumFractionDigits: 0 });
const say = ({ key, values }) => t(key, values);

function put(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

function dress(element, classes) {
  if (element.getAttribute("class") !== classes) element.setAttribute("class", classes);
}

/** Update a list to `items`. `mark` identifies an item, `make` creates its element. Existing elements stay. */
function renew(list, items, mark, make) {
  const there = new Map([...list.children].map((child) => [child.dataset.letter, child]));
  items.forEach((item, number) => {
    const child = there.get(mark(item)) ?? make(item);
    there.delete(mark(item));
    if (list.children[number] !== child) list.insertBefore(child, list.children[number] ?? null);
  });
  for (const child of there.values()) child.remove();
}

function shapeOf([, lane, , , behind], lanes) {
  return (lane < 0 ? "lane-none" : `lane-${Math.min(lane, lanes - 1)}`) + (behind ? "-behind" : "");
}

/** Show these lines as the items of a list. */
function list(element, lines) {
  while (element.children.length > lines.length) element.lastElementChild.remove();
  while (element.children.length < lines.length) element.append(h("li"));
  lines.forEach((line, number) => put(element.children[number], say(line)));
}

/** Load the page again. After a form, its address has no page of its own. */
function reload() {
  const planned = document.getElementById("plan") ? "?plan" : "";
  location.replace(href(PAGE) + planned);
}

class ClusterView extends HTMLElement {
  connectedCallback() {
    if (this.counted) return;
    this.counted = new Map(); // the previous counters of each node
    this.verdict = this.querySelector(".verdict");
    this.spoken = this.querySelector("[data-spoken]");
    this.segments = [...this.querySelectorAll(".segments use")];
    this.rows = [...this.querySelectorAll(".table tbody tr")];
    this.lettersWait = this.querySelector(".waiting");
    this.querySelector(".table").addEventListener("toggle", () => this.last && this.showTable(this.last));
    this.querySelector(".orders").addEventListener("click", (event) => this.order(event.target.closest("[data-order]")));
    this.lettersWait.addEventListener("click", (event) => this.decide(event.target.closest("[data-act]")));
    document.addEventListener("visibilitychange", () => this.begin());
    tellTimes(this);
    this.begin();
  }

  // --- polling -------------------------------------------------------------------------------------------
  /** Poll every EVERY_MS while the page is visible. */
  async begin() {
    if (this.looking) return;
    this.looking = true;
    while (!document.hidden) {
      await this.look();
      await pause(EVERY_MS);
    }
    this.looking = false;
  }

  async look() {
    try {
      this.show(await call("GET", OVERVIEW));
    } catch (error) {
      if (error.status !== 403) this.tell("lost", t("cluster_lost"), "lost");
      else reload(); // not an admin any more, or the session is too old: the server's page says which
    }
  }

  // --- showing -------------------------------------------------------------------------------------------
  show(view) {
    const names = view.nodes.map((node) => node.node_id).join();
    const drawn = [...this.querySelectorAll("[data-node]")].map((node) => node.dataset.node).join();
    if (names !== drawn || view.ring.length !== this.segments.length || view.alone !== Boolean(this.querySelector(".alone"))) {
      reload(); // the number of nodes has changed, and with it the page
      return;
    }
    if (this.isOld(view)) {
      reload();
      return;
    }
    this.last = view;
    this.tell(view.tone, say(view.sentence), `${view.sentence.key} ${view.sentence.values.nodes ?? ""}`);
    list(this.querySelector(".notes"), view.notes);
    view.nodes.forEach((node) => this.showNode(node));
    this.showRing(view);
    if (this.querySelector(".table").open) this.showTable(view);
    this.showLetters(view);
  }

  /** Show the status. Screen readers read it only if its meaning has changed, not each second. */
  tell(tone, text, meaning) {
    dress(this.verdict, `verdict ${tone}`);
    put(this.querySelector(".sentence"), text);
    if (this.meaning !== undefined && this.meaning !== meaning) this.spoken.textContent = text;
    this.meaning = meaning;
  }

  /** Whether the layout has changed since the page was loaded. While somebody uses its form, that has to wait. */
  isOld(view) {
    const layout = this.querySelector(".arranged");
    if (!layout) return false;
    list(layout.querySelector(".moving"), view.moving);
    const isSame = Number(layout.dataset.version) === view.layout_version && layout.dataset.paused === String(view.is_paused);
    return !isSame && !layout.querySelector("details[open] form, details :focus");
  }

  showNode(node) {
    const card = this.querySelector(`[data-node="${node.node_id}"]`);
    card.classList.toggle("away", !node.heard);
    put(card.querySelector(".standing"), say(node.state));
    put(card.querySelector(".serves"), node.serves || "–");
    for (const fact of node.facts) {
      const place = card.querySelector(`[data-fact="${fact.name}"]`);
      put(place, fact.name === "cluster_load" && node.heard ? this.load(node) : say(fact.line));
      place.parentElement.classList.toggle("odd", fact.is_odd);
    }
    card.querySelector("meter").value = node.share;
  }

  /** Rates since the last poll, by the node's own clock. */
  load(node) {
    const before = this.counted.get(node.node_id);
    this.counted.set(node.node_id, node);
    const seconds = before ? node.up_s - before.up_s : 0;
    if (seconds <= 0) return t("cluster_measuring");
    return t("cluster_load_of", {
      commands: rate.format((node.applied - before.applied) / seconds),
      cpu: rate.format((100 * (node.cpu_s - before.cpu_s)) / seconds),
    });
  }

  showRing(view) {
    const hue = (lane) => (lane < 0 ? "hue-none" : `node-${view.nodes[lane].hue}`);
    const lanes = Number(this.querySelector(".ring").dataset.lanes);
    view.ring.forEach((segment, number) => {
      const drawn = this.segments[number];
      const shape = `#${shapeOf(segment, lanes)}`;
      if (drawn.getAttribute("href") !== shape) drawn.setAttribute("href", shape);
      dress(drawn, hue(segment[1]));
    });
    const [, lane, leaders, , behind] = view.meta;
    const meta = this.querySelector(".meta");
    dress(meta, `meta ${hue(lane)}${behind ? " behind" : ""}`);
    put(meta.querySelector(".leader"), leaders || "✕");
    const words = say(view.says);
    put(this.querySelector(".says"), words);
    const ring = this.querySelector(".ring");
    if (ring.getAttribute("aria-label") !== words) ring.setAttribute("aria-label", words);
  }

  showTable(view) {
    [view.meta, ...view.ring].forEach(([, lane, leaders, voters, behind], number) => {
      const row = this.rows[number];
      const texts = [lane < 0 ? t("cluster_nobody") : [...leaders].join(" "), [...voters].join(" ") || "–", [...behind].join(" ") || "–"];
      texts.forEach((text, column) => put(row.children[column + 1], text));
      dress(row, lane < 0 || behind ? "odd" : "");
    });
  }

  // --- dead letters and operations ---------------------------------------------------------------
  showLetters(view) {
    renew(this.lettersWait, view.letters, (letter) => letter.path, (letter) => this.letterView(letter));
    this.querySelector(".letters .empty-line").hidden = view.letters.length > 0;
    this.querySelector(".letters .more").hidden = !view.more_letters;
    tellTimes(this.lettersWait);
  }

  letterView(letter) {
    return h(
      "li",
      { "data-letter": letter.path },
      h(
        "div",
        {},
        h("p", { class: "what" }, say(letter.what)),
        h("p", { class: "hint detail" }, letter.detail),
        h("p", { class: "hint" }, agoView(letter.at)),
      ),
      h(
        "span",
        { class: "choice" },
        h("button", { type: "button", class: "button quiet", "data-act": "retry" }, t("retry")),
        h("button", { type: "button", class: "button quiet danger", "data-act": "drop" }, t("cluster_drop")),
      ),
    );
  }

  async decide(button) {
    if (!button) return;
    const { act } = button.dataset;
    const row = button.closest("[data-letter]");
    if (act === "drop" && !(await ask({ title: t("cluster_drop_sure"), detail: t("cluster_drop_more"), confirm: t("cluster_drop"), danger: true }))) return;
    const next = row.nextElementSibling ?? row.previousElementSibling;
    await this.send(button, `${row.dataset.letter}/${act}`, t(act === "drop" ? "cluster_dropped" : "cluster_retried"));
    if (!row.isConnected) (next?.querySelector("button") ?? document.getElementById("main")).focus();
  }

  async order(button) {
    if (!button) return;
    await this.send(button, `/v1/admin/cluster/${button.dataset.order}`, t("cluster_begun"), {});
  }

  /** Run an operation, announce its result, and update the page. */
  async send(button, path, done, body) {
    if (isHeld(button)) return;
    hold(button, true);
    try {
      await call("POST", path, { body });
      announce(done);
    } catch (error) {
      const again = error.code === "conflict" && path.endsWith("/retry");
      announce(again ? t("cluster_refused_again") : problemText(error), { wrong: true });
    }
    await this.look();
    hold(button, false);
  }
}

component("cluster-view", ClusterView);
