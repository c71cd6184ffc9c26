// <event-booking>: the seats of an event. It follows the sale, waits for the opening, and shows what somebody has booked.

import { STORED } from "./addresses.js";
import { announce, ask } from "./announce.js";
import { attempt, call } from "./api.js";
import { spanText } from "./booking_times.js";
import { placeView, reservationView } from "./booking_view.js";
import { recall, retain } from "./device.js";
import { component, conceal, h, me } from "./dom.js";
import { Told, tellProblem } from "./problems.js";
import { SeatPlan, seatTexts } from "./seat_plan.js";
import { serverNow, setClock } from "./server_clock.js";
import { written } from "./times.js";
import { getSeats } from "./waiting_room.js";
import { t } from "./words.js";

const TICK_MS = 250;
const SOON_MS = 10 * 60 * 1000;
const QUIET_MS = 5000; // around the opening, when the server has enough to do
// Pauses between requests for the state, spread by chance.
const OPEN_MS = 3000;
const SOON_EVERY_MS = 15000;
const IDLE_MS = 60000;
// Texts for refusals that have none of their own elsewhere (problems.js).
const REFUSALS = {
  sold_out: "booking_gone",
  conflict: "booking_taken",
  quota_reached: "booking_too_many",
  forbidden: "booking_limited",
};

class EventBooking extends HTMLElement {
  connectedCallback() {
    this.event = this.dataset.event;
    this.path = `/v1/booking/events/${this.event}`;
    this.place = `${STORED}booking-${this.event}-${me.id}`; // in session storage: an unfinished request
    this.form = this.querySelector(".wish");
    this.refusal = this.querySelector("#refusal");
    this.room = this.querySelector(".waiting-room");
    this.state = JSON.parse(this.dataset.state);
    const [visit] = performance.getEntriesByType("navigation");
    setClock(this.state.now, visit?.requestStart ?? 0, visit?.responseStart || performance.now());
    const table = this.querySelector(".plan");
    if (table) this.plan = new SeatPlan(table, this.mostSeats(), () => this.tellChosen());
    this.listen();
    this.show(this.state);
    const unfinished = me.id && recall(sessionStorage, this.place);
    if (unfinished && this.form && !this.state.mine.reservations.length && !this.state.mine.waiting) this.send(unfinished.wish, unfinished.kept);
    setInterval(() => this.tick(), TICK_MS);
    this.follow();
  }

  listen() {
    this.form?.addEventListener("submit", (event) => {
      event.preventDefault();
      if (!this.sending) this.send(this.wish());
    });
    this.room.querySelector("button").addEventListener("click", () => this.sending?.abort());
    this.querySelector(".reservations").addEventListener("submit", (event) => {
      event.preventDefault();
      this.change(event.submitter, event.target.closest("[data-reservation]")?.dataset.reservation);
    });
    document.addEventListener("visibilitychange", () => document.hidden || this.refresh());
    addEventListener("pageshow", (event) => event.persisted && this.refresh());
    // Somebody on the waiting list got seats.
    if (me.id) import("./events.js").then(({ listen }) => listen("notification", () => this.refresh()));
  }

  // --- choosing
  mostSeats() {
    return this.form ? this.state.mine.seats_left : 0;
  }

  wish() {
    const { count, others, wait } = this.form.elements;
    const seats = this.plan?.chosen ?? [];
    return { seats, count: seats.length || Number(count.value), others: others?.checked ?? true, wait: wait?.checked || this.state.phase === "sold_out" };
  }

  tellChosen() {
    const names = this.plan.chosen;
    this.form.querySelector(".chosen-seats").textContent = names.length ? `${t("booking_chosen")} ${seatTexts(names)}` : "";
    this.form.querySelector(".count")?.toggleAttribute("disabled", names.length > 0);
  }

  // --- reserving
  /** `kept` is the place of an earlier attempt. */
  async send(wish, kept) {
    this.sending = new AbortController();
    const { signal } = this.sending;
    const keep = (place) => {
      this.kept = place;
      retain(sessionStorage, this.place, { wish, kept: place });
    };
    retain(sessionStorage, this.place, { wish, kept });
    tellProblem(this.refusal, null);
    this.tellRoom(t("booking_sending"));
    keepAwake(signal);
    try {
      const opens = () => (this.isDraw() ? 0 : this.state.opens);
      const tell = (text, ms = 0) => this.tellRoom(t(text, { time: spanText(ms) }));
      const got = await getSeats(this.event, wish, { opens, place: kept ?? this.kept, keep, tell, signal });
      this.plan?.clear();
      this.kept = null;
      if (!got?.id) announce(t("booking_got_place"));
    } catch (error) {
      if (!signal.aborted) tellProblem(this.refusal, REFUSALS[error.code] ? new Told(t(REFUSALS[error.code])) : error);
    } finally {
      this.sending.abort();
      this.sending = null;
      sessionStorage.removeItem(this.place);
      this.tellRoom("");
      if (this.plan) this.tellChosen();
      await this.refresh();
    }
  }

  isDraw() {
    return this.dataset.sale === "draw";
  }

  /** Show what happens to a request, or the form if there is none. */
  tellRoom(text) {
    const isKept = this.kept && text && serverNow() >= this.state.opens;
    const place = isKept ? t("booking_place_kept", { time: written(this.kept.at) }) : "";
    this.room.querySelector("p").textContent = `${text} ${place}`;
    if (text) this.room.hidden = false;
    conceal(this.querySelector(".wish-part"), Boolean(text), this.room.querySelector("button"));
    if (!text) conceal(this.room, true, this);
  }

  /** Confirm a reservation, return seats, or leave the waiting list. */
  async change(button, reservation) {
    const path = reservation ? `${this.path}/reservations/${reservation}` : `${this.path}/waiting`;
    try {
      if (button.value === "confirm") await call("POST", `${path}/confirm`, { key: attempt() });
      else {
        const title = t(reservation ? "booking_return_sure" : "booking_leave_sure");
        const detail = reservation && t("booking_return_more");
        if (!(await ask({ title, detail, confirm: button.textContent, danger: true, act: () => call("DELETE", path) }))) return;
      }
    } catch (error) {
      tellProblem(this.refusal, error.code === "not_found" ? new Told(t("booking_expired")) : error);
    }
    await this.refresh();
    this.focus({ preventScroll: true });
  }

  // --- following the sale
  async refresh() {
    const sent = performance.now();
    try {
      const state = await call("GET", `/events/${this.event}/state`);
      setClock(state.now, sent);
      this.show(state);
    } catch (error) {
      if (error.status === 404) location.reload(); // the event was cancelled
      else console.warn("not up to date:", error.message); // the next attempt follows
    }
  }

  async follow() {
    for (;;) {
      await new Promise((resolve) => setTimeout(resolve, this.pause() * (0.7 + 0.6 * Math.random())));
      const fromOpening = Math.abs(serverNow() - this.state.opens);
      if (!document.hidden && !(this.sending && fromOpening < QUIET_MS)) await this.refresh();
    }
  }

  pause() {
    const { phase, opens, mine } = this.state;
    if (phase === "planned") return Math.min(opens - serverNow() < SOON_MS ? SOON_EVERY_MS : IDLE_MS, Math.max(opens - serverNow(), OPEN_MS));
    if (phase === "closed") return IDLE_MS;
    return phase === "open" && !mine?.waiting ? OPEN_MS : SOON_EVERY_MS;
  }

  show(state) {
    const before = this.state;
    this.state = state;
    const canAsk = this.canAsk();
    // Another plan, or the first seats after all were used, need another page.
    if (state.plan !== before.plan || (canAsk && !this.form)) {
      location.reload();
      return;
    }
    if (state.phase !== before.phase) announce(t(`booking_phase_${state.phase}`));
    if (state.mine?.reservations.length > before.mine?.reservations.length) announce(t("booking_got"));
    document.getElementById("free").textContent = t("booking_free_of", { free: state.free, seats: this.dataset.seats });
    this.querySelector(".phase").textContent = this.phaseText();
    if (JSON.stringify([state.mine, state.entered]) !== JSON.stringify([before.mine, before.entered])) this.showMine();
    if (this.plan) this.showPlan();
    this.showShortcut();
    if (!this.form) return;
    const part = this.querySelector(".wish-part"); // closed for people who have seats
    const isFirst = !state.mine.reservations.length;
    if (part.classList.contains("first") !== isFirst) part.open = part.classList.toggle("first", isFirst);
    part.hidden = !canAsk || Boolean(this.sending);
    this.form.dataset.phase = state.phase;
    for (const one of this.form.querySelectorAll('[name="count"][type="radio"]')) one.disabled = Number(one.value) > state.mine.seats_left;
    if (!this.form.elements.count.value) this.form.querySelector('[name="count"]').checked = true;
    this.form.querySelector(".ask").textContent = t(`booking_ask_${state.phase === "planned" && this.isDraw() ? "draw" : state.phase}`);
  }

  /** Update the link below the title, which leads here. */
  showShortcut() {
    const { mine, phase } = this.state;
    const link = document.getElementById("to-booking");
    const hasPlace = mine?.reservations.length || mine?.waiting;
    link.hidden = phase === "closed" && !hasPlace;
    if (mine) link.textContent = t(hasPlace ? "booking_list_booked" : "booking_book");
  }

  canAsk() {
    const { mine, phase } = this.state;
    return mine?.seats_left > 0 && phase !== "closed" && !(mine.waiting && (mine.waiting.state === "entered" || phase === "sold_out"));
  }

  phaseText() {
    const { phase, free, opens } = this.state;
    if (phase === "planned") return `${t("booking_opens")} ${written(opens)}`;
    if (phase === "open") return `${t("booking_free", { count: free })}. ${t("booking_closes")} ${written(this.dataset.closes)}`;
    return t(`booking_phase_${phase}`);
  }

  showMine() {
    const { mine } = this.state;
    const places = mine.waiting ? [placeView(mine.waiting, this.state.entered, this.dataset.offer)] : [];
    this.querySelector(".reservations").replaceChildren(...mine.reservations.map((one) => reservationView(this.event, one)), ...places);
  }

  showPlan() {
    const taken = atob(this.state.taken);
    const mine = new Set(this.state.mine?.reservations.flatMap(({ seats }) => seats));
    const isTaken = (number) => (taken.charCodeAt(number >> 3) >> (number & 7)) & 1;
    this.plan.most = this.mostSeats();
    const gone = this.plan.update((name, number) => (mine.has(name) ? "mine" : isTaken(number) ? "taken" : ""));
    if (!gone.length) return;
    announce(t("booking_seats_gone", { seats: seatTexts(gone) }), { wrong: true });
    this.tellChosen();
  }

  // --- time
  tick() {
    const now = serverNow();
    const left = this.state.opens - now;
    const countdown = this.querySelector(".countdown");
    countdown.hidden = this.state.phase !== "planned" || left <= 0;
    if (!countdown.hidden) countdown.textContent = spanText(left);
    else if (this.state.phase === "planned" && !this.sending && !this.late) {
      this.late = true;
      setTimeout(() => this.refresh(), Math.random() * OPEN_MS); // not everybody at once
    }
    for (const one of this.state.mine?.reservations ?? []) {
      if (!one.expires_at) continue;
      const row = this.querySelector(`[data-reservation="${one.id}"] .hint`);
      const more = row.querySelector(".left") ?? row.appendChild(h("strong", { class: "left", role: "timer" }));
      more.textContent = spanText(Date.parse(one.expires_at) - now);
    }
  }
}

/** A phone that goes to sleep would miss the opening. */
async function keepAwake(signal) {
  const lock = await navigator.wakeLock?.request("screen").catch(() => null); // not if the battery is low
  signal.addEventListener("abort", () => lock?.release());
  if (signal.aborted) lock?.release();
}

component("event-booking", EventBooking);
