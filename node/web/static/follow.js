// <follow-button> and <block-button>: show the new state at once, and undo it if the server rejects it.

import { href } from "./addresses.js";
import { announce, ask } from "./announce.js";
import { call } from "./api.js";
import { feedChanged } from "./device.js";
import { component, h, wasTapped } from "./dom.js";
import { problemText } from "./problems.js";
import { t } from "./words.js";

class FollowButton extends HTMLElement {
  connectedCallback() {
    if (this.button) return;
    this.button = this.querySelector("button");
    this.button.addEventListener("click", () => this.turn());
    this.said = h("span", { class: "unseen", role: "status" }); // the new state, for screen readers
    this.append(this.said);
    if (wasTapped(this.button)) this.turn();
  }

  show(state) {
    this.dataset.state = state;
    const text = t(state === "none" ? "follow" : state);
    this.button.textContent = text;
    this.button.setAttribute("aria-label", `${text} @${this.dataset.name}`);
    this.button.classList.toggle("quiet", state !== "none");
  }

  async turn() {
    if (this.button.ariaDisabled) return; // `disabled` would take the focus away
    const before = this.dataset.state;
    const off = before !== "none";
    if (before === "following" && this.dataset.private === "true" && !(await this.isSure())) return;
    this.show(off ? "none" : this.dataset.private === "true" || this.dataset.name.includes("@") ? "requested" : "following");
    this.button.ariaDisabled = "true";
    try {
      const answer = await call(off ? "DELETE" : "POST", `/v1/users/${this.dataset.user}/follow`);
      if (!off) this.show(answer.status === "SUCCESS" ? "following" : "requested");
      if (off) feedChanged();
      this.said.textContent = this.button.getAttribute("aria-label");
      this.count(before);
    } catch (error) {
      this.show(before);
      announce(problemText(error), { wrong: true });
    } finally {
      this.button.ariaDisabled = null;
    }
  }

  /** Ask before unfollowing a private account, because following it again needs another approval. */
  isSure() {
    const { name } = this.dataset;
    return ask({ title: t("unfollow_sure", { name }), detail: t("unfollow_more"), confirm: t("unfollow"), danger: true });
  }

  /** Update the number of followers on the profile. */
  count(before) {
    const number = document.querySelector("[data-followers]");
    const by = (this.dataset.state === "following" ? 1 : 0) - (before === "following" ? 1 : 0);
    if (!number || !this.closest(".profile")) return;
    const now = Number(number.textContent) + by;
    number.textContent = now;
    number.nextSibling.textContent = ` ${t("followers_count", { count: now })}`;
  }
}

class BlockButton extends HTMLElement {
  connectedCallback() {
    this.querySelector("button").addEventListener("click", () => this.block());
  }

  async block() {
    const name = this.dataset.name;
    const act = async () => {
      await call("POST", `/v1/users/${this.dataset.user}/block`);
      feedChanged();
      location.assign(href("/blocks"));
    };
    await ask({ title: t("block_sure", { name }), detail: t("block_more"), confirm: t("block"), danger: true, act });
  }
}

component("follow-button", FollowButton);
component("block-button", BlockButton);
