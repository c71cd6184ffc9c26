// What somebody has at an event, as the templates show it (booking_event.html).

import { href } from "./addresses.js";
import { h } from "./dom.js";
import { seatTexts } from "./seat_plan.js";
import { written } from "./times.js";
import { t } from "./words.js";

const AHEAD_MAX = 200; // as many people are counted

function choice(value, text, seats = [], kind = " quiet") {
  const label = seats.length > 0 && `${text}: ${seatTexts(seats)}`; // several reservations have the same buttons
  return h("button", { class: `button${kind}`, name: "do", value, "aria-label": label }, text);
}

export function reservationView(event, one) {
  const { id, state, count, seats, expires_at: until, ticket } = one;
  return h(
    "li",
    { class: `reservation ${state}`, "data-reservation": id },
    h("p", {}, h("strong", {}, t(`booking_have_${state}`, { count })), " ", h("span", { class: "seat-names" }, seatTexts(seats))),
    until && h("p", { class: "hint" }, t("booking_held_until"), " ", h("time", { datetime: until }, written(until))),
    h(
      "form",
      { class: "choice", method: "post" },
      ticket ? h("a", { class: "button", href: href(`/events/${event}/ticket/${id}`) }, t("booking_ticket")) : choice("confirm", t("booking_confirm"), seats, ""),
      choice("return", t("booking_return"), seats),
    ),
  );
}

/** A place on the waiting list, or in the draw. */
export function placeView({ state, count, ahead }, entered, offer) {
  const isEntered = state === "entered";
  const more = isEntered
    ? t("booking_entered_more", { count: entered })
    : ahead === 0 ? t("booking_next")
    : ahead >= AHEAD_MAX ? t("booking_ahead_many", { count: AHEAD_MAX }) : t("booking_ahead", { count: ahead });
  return h(
    "li",
    { class: "reservation waiting" },
    h("p", {}, h("strong", {}, t(isEntered ? "booking_entered" : "booking_waits", { count }))),
    h("p", { class: "hint" }, isEntered ? more : `${more} ${offer}`),
    h("form", { class: "choice", method: "post" }, choice("leave", t("booking_leave"))),
  );
}
