// <photo-grid>, <people-list> and <notification-list>: load more items, and handle the buttons of each row.

import { announce, ask } from "./announce.js";
import { call } from "./api.js";
import { component, conceal } from "./dom.js";
import "./follow.js";
import { tellUnread } from "./news.js";
import { Pager } from "./pager.js";
import { notificationView, personView, tileView } from "./post_view.js";
import "./signed.js";
import { tellTimes } from "./times.js";
import { wayBack } from "./way_back.js";
import { t } from "./words.js";

class PhotoGrid extends HTMLElement {
  connectedCallback() {
    const rest = this.parentElement.querySelector(".rest");
    if (!rest) return;
    const pinned = [...this.querySelectorAll(".tile:has(.mark[title])")].map((tile) => tile.dataset.post);
    const pager = new Pager({
      path: this.dataset.list ?? `/v1/users/${this.dataset.user}/photos`,
      cursor: this.dataset.cursor,
      rest,
      take: ({ photos, posts }) => this.append(...(photos ?? posts).filter(({ id }) => !pinned.includes(id)).map(tileView)),
    });
    wayBack(this, () => pager);
  }
}

const ACTS = {
  accept: (user) => call("POST", `/v1/follow-requests/${user}/accept`),
  reject: (user) => call("POST", `/v1/follow-requests/${user}/reject`),
  remove: (user) => call("DELETE", `/v1/followers/${user}`),
  unblock: (user) => call("DELETE", `/v1/users/${user}/block`),
};

/** Update the number of follow requests in the navigation. */
function tellAsking(by) {
  const mark = document.querySelector('[data-place="notifications"] .asking');
  if (mark.textContent.endsWith("+")) return; // the exact number is unknown
  const count = Math.max(0, Number(mark.textContent) + by);
  mark.textContent = count;
  mark.title = t("asking", { count });
  mark.hidden = count === 0;
}

/** Show the text for an empty list if there are no rows. */
function tellEmpty(list) {
  list.querySelector(".empty").hidden = list.querySelector("li") !== null;
}

class PeopleList extends HTMLElement {
  connectedCallback() {
    const list = this.querySelector("ul");
    const rest = this.querySelector(".rest");
    if (rest) {
      const take = ({ users }) => list.append(...users.map((user) => personView(user, this.dataset.kind)));
      const pager = new Pager({ path: this.dataset.list, cursor: this.dataset.cursor, rest, take, ended: () => tellEmpty(this) });
      wayBack(list, () => pager);
    }
    list.addEventListener("click", (event) => {
      const button = event.target.closest("[data-act]");
      if (button) this.act(button);
    });
  }

  async act(button) {
    const row = button.closest(".person");
    if (button.dataset.act === "remove") {
      const title = t("question_remove", { name: row.querySelector(".names strong").textContent });
      if (!(await ask({ title, detail: t("follower_remove_more"), confirm: t("remove"), danger: true }))) return;
    }
    const next = row.nextElementSibling ?? row.previousElementSibling;
    conceal(row, true, next?.querySelector("button") ?? document.getElementById("main"));
    try {
      await ACTS[button.dataset.act](row.dataset.user);
      row.remove();
      if (this.dataset.kind === "requests") tellAsking(-1);
      tellEmpty(this);
    } catch {
      row.hidden = false;
      button.focus();
      announce(t("follow_failed"), { wrong: true });
    }
  }
}

class NotificationList extends HTMLElement {
  connectedCallback() {
    const list = this.querySelector("ul");
    this.markRead(list.querySelector(".unread"));
    const rest = this.querySelector(".rest");
    tellTimes(this);
    if (!rest) return;
    const take = ({ notifications }) => {
      list.append(...notifications.map(notificationView));
      tellTimes(this);
    };
    const pager = new Pager({ path: "/v1/notifications?grouped=true", cursor: this.dataset.cursor, rest, take, ended: () => tellEmpty(this) });
    wayBack(list, () => pager);
  }

  /** Whoever opens the list has read it, on all devices. The marks of new notifications stay until the next visit. */
  async markRead(newest) {
    if (!newest) return;
    try {
      const { unread_count: count } = await call("PUT", "/v1/notifications/read", { body: { up_to: newest.dataset.notification } });
      tellUnread(count);
    } catch (error) {
      console.warn("not marked as read:", error.message);
    }
  }
}

component("photo-grid", PhotoGrid);
component("people-list", PeopleList);
component("notification-list", NotificationList);
