// <check-in>: takes ticket codes at the door, typed or read by the camera, and shows whose they are.

import { call, attempt } from "./api.js";
import { canScan, scan } from "./code_scanner.js";
import { component, h, hold, isHeld } from "./dom.js";
import { problemText } from "./problems.js";
import { seatTexts } from "./seat_plan.js";
import { written } from "./times.js";
import { t } from "./words.js";

const SHOWN_MAX = 20;
const WELL_MS = 80; // vibrations
const WRONG_MS = [150, 80, 150];
const PROBLEMS = { not_found: "booking_no_ticket", conflict: "booking_unconfirmed" };

class CheckIn extends HTMLElement {
  connectedCallback() {
    this.field = this.querySelector("input[name=code]");
    this.button = this.querySelector("form button");
    this.results = this.querySelector(".results");
    this.came = Number(this.dataset.came);
    this.querySelector("form").addEventListener("submit", (event) => {
      event.preventDefault();
      this.take(this.field.value);
    });
    this.offerCamera();
    if (!this.field.value) return;
    // A phone's camera has opened the address on a ticket. Reloading the page must not use it again.
    history.replaceState(null, "", location.pathname);
    this.take(this.field.value);
  }

  async offerCamera() {
    if (!(await canScan())) return;
    const button = this.querySelector(".camera-button");
    const video = this.querySelector("video");
    let stop = null;
    button.hidden = false;
    button.addEventListener("click", async () => {
      if (stop) stop();
      try {
        stop = stop ? null : await scan(video, (text) => this.take(codeIn(text)));
      } catch {
        this.tell("wrong", t("booking_no_camera"));
      }
      video.hidden = !stop;
      button.textContent = t(stop ? "booking_scan_stop" : "booking_scan");
    });
  }

  async take(code) {
    if (isHeld(this.button) || !code.trim()) return;
    hold(this.button, true);
    try {
      const found = await call("POST", `/v1/booking/events/${this.dataset.event}/check-in`, { body: { code }, key: attempt() });
      const { user, count, seats, is_first: isFirst, checked_in_at: at } = found;
      const name = user ? user.display_name || user.username : t("booking_somebody");
      const what = `${t("booking_seat_count", { count })}${seats.length ? `: ${seatTexts(seats)}` : ""}`;
      this.tell(isFirst ? "well" : "used", name, isFirst ? what : `${t("booking_used", { time: written(at) })} ${what}`);
      if (isFirst) this.count(count);
      this.field.value = "";
    } catch (error) {
      this.tell("wrong", PROBLEMS[error.code] ? t(PROBLEMS[error.code]) : problemText(error), code);
    } finally {
      hold(this.button, false);
      this.field.select();
    }
  }

  count(more) {
    this.came += more;
    this.querySelector(".came").textContent = t("booking_came_of", { came: this.came, seats: this.dataset.booked });
  }

  /** The newest result is first. */
  tell(kind, heading, detail = "") {
    if (navigator.userActivation?.hasBeenActive) navigator.vibrate?.(kind === "well" ? WELL_MS : WRONG_MS);
    this.results.prepend(h("li", { class: `result ${kind}` }, h("strong", { dir: "auto" }, heading), h("span", {}, detail)));
    while (this.results.children.length > SHOWN_MAX) this.results.lastElementChild.remove();
  }
}

/** The code in the address that a ticket shows, or the text itself. */
function codeIn(text) {
  try {
    return new URL(text).searchParams.get("code") ?? text;
  } catch {
    return text;
  }
}

component("check-in", CheckIn);
