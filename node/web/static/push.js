// The page for notifications on devices: turns them on for this one, and explains why that is impossible.

import { call } from "./api.js";
import { component, hold, isHeld } from "./dom.js";
import { problemText } from "./problems.js";
import { announce, remember } from "./push_renewal.js";
import { t } from "./words.js";

const WAIT_MS = 15000; // some browsers wait forever for a push service that they cannot reach

/** Why this browser shows no notifications of this site; null if it can. */
function obstacle() {
  if (!window.isSecureContext) return "push_no_https";
  const isPhone = /iPhone|iPad/.test(navigator.userAgent) || (navigator.platform === "MacIntel" && navigator.maxTouchPoints > 1);
  if (!("PushManager" in window) || !("serviceWorker" in navigator)) return isPhone ? "push_install" : "push_unsupported";
  return Notification.permission === "denied" ? "push_blocked" : null;
}

class PushDevice extends HTMLElement {
  connectedCallback() {
    this.text = this.querySelector("[role=status]");
    this.buttons = this.querySelectorAll("button");
    this.addEventListener("click", ({ target }) => target.dataset.act && this.run(target));
    this.show("on" in this.dataset);
  }

  show(isOn) {
    const reason = obstacle();
    this.text.textContent = t(reason ?? (isOn ? "push_on" : "push_off"));
    for (const button of this.buttons) button.hidden = button.dataset.act === "on" ? isOn || reason !== null : !isOn;
  }

  async run(button) {
    if (isHeld(button)) return;
    hold(button, true);
    try {
      const text = await this[`turn_${button.dataset.act}`]();
      if (text) this.text.textContent = text;
    } catch (error) {
      this.text.textContent = error.code === undefined ? t("push_unreachable") : problemText(error);
    } finally {
      hold(button, false);
    }
  }

  async turn_on() {
    if ((await Notification.requestPermission()) !== "granted") {
      this.show(false);
      return;
    }
    const worker = await navigator.serviceWorker.ready;
    await (await worker.pushManager.getSubscription())?.unsubscribe(); // it may belong to another session
    const late = new Promise((_, reject) => setTimeout(reject, WAIT_MS, new Error("the push service does not respond")));
    const asked = worker.pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: this.dataset.key });
    const subscription = await Promise.race([asked, late]);
    await announce(subscription);
    this.show(true);
  }

  async turn_off() {
    await call("DELETE", "/v1/push/subscription");
    remember(null);
    const worker = await navigator.serviceWorker.getRegistration();
    await (await worker?.pushManager.getSubscription())?.unsubscribe();
    this.show(false);
  }

  async turn_test() {
    try {
      await call("PUT", "/v1/push/test");
    } catch (error) {
      if (error.code === "conflict") return t("push_test_refused");
      throw error;
    }
    return t("push_test_sent");
  }
}

component("push-device", PushDevice);
const zone = document.getElementById("time_zone");
zone.defaultValue ||= Intl.DateTimeFormat().resolvedOptions().timeZone;
