// <message-thread> and <talk-list>: a conversation and the list next to it. New messages arrive through the event stream
// that all tabs share.

import { href } from "./addresses.js";
import { announce, ask } from "./announce.js";
import { attempt, call, pause, put } from "./api.js";
import { checkTexts, requireRoom } from "./before_upload.js";
import { component, h, hold, icon, isHeld, me } from "./dom.js";
import { Keeper } from "./form_keeper.js";
import { lookAtMessages, tellMessages } from "./message_news.js";
import { sendMessage } from "./message_sending.js";
import { entryView, messageView, namesOf } from "./message_view.js";
import { fitting, look, notTaken, typeOf } from "./photo_types.js";
import { Told, Unsure, tellProblem } from "./problems.js";
import { tellTimes } from "./times.js";
import { t } from "./words.js";

const READ_EVERY_MS = 1500; // a fast conversation does not send a request for each message
const REFRESH_MS = 300; // between two requests for changes
const POLL_MS = 15000;
const MISSED_MAX = 300; // messages; with more, the page is loaded again
const NEAR_PX = 80; // from the end, where new messages scroll into view
const isTouch = matchMedia("(pointer: coarse)").matches;

class MessageThread extends HTMLElement {
  connectedCallback() {
    this.talk = this.dataset.talk ?? "";
    this.isGroup = this.dataset.group === "true";
    this.cursor = this.dataset.cursor;
    this.list = this.querySelector(".messages");
    this.scroller = this.querySelector(".scroller");
    this.wrong = this.querySelector(".wrong");
    this.form = this.querySelector(".say");
    this.field = this.form.elements.text;
    this.chosen = this.querySelector(".added-photos");
    this.photos = new Map(); // row → file, or its medium once it is stored
    // A pair's first message is written on another page than the later ones.
    this.keeper = new Keeper(this.form, `message ${this.dataset.to || this.talk} ${this.form.elements.post?.value ?? ""}`, {
      creates: true,
      isQuiet: true,
      parted: () => this.photos.forEach((photo) => (photo.media = null)),
      files: () => [...this.photos.values()].map(({ file }) => file.name),
      tell: (error) => tellProblem(this.wrong, error),
      arrived: ({ result }) => this.sent(result, this.field.value, [...this.photos.keys()]),
    }).start();
    this.listen();
    tellTimes(this);
    this.scroller.scrollTop = this.scroller.scrollHeight;
    if (!isTouch) this.field.focus({ preventScroll: true });
    this.read();
  }

  listen() {
    this.form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.send();
    });
    this.field.addEventListener("keydown", (event) => {
      if (event.key !== "Enter" || event.shiftKey || event.isComposing || isTouch) return;
      event.preventDefault();
      this.form.requestSubmit();
    });
    this.field.addEventListener("paste", (event) => this.take(event, event.clipboardData));
    this.addEventListener("dragover", (event) => event.dataTransfer.types.includes("Files") && event.preventDefault());
    this.addEventListener("drop", (event) => this.take(event, event.dataTransfer));
    const chooser = this.form.querySelector('input[type="file"]');
    chooser.addEventListener("change", () => {
      this.add([...chooser.files]);
      chooser.value = "";
    });
    this.querySelector(".older")?.addEventListener("click", (event) => {
      event.preventDefault();
      this.earlier();
    });
    this.list?.addEventListener("click", (event) => {
      if (event.target.closest('[data-act="delete"]')) this.delete_(event.target.closest(".message"));
    });
    document.addEventListener("visibilitychange", () => this.read());
  }

  // --- photos
  take(event, data) {
    const files = [...(data?.files ?? [])];
    if (!files.length) return;
    event.preventDefault();
    this.add(files);
  }

  async add(files) {
    await Promise.all(files.map(look));
    const refused = files.filter((file) => !typeOf(file) || !file.size);
    const others = refused.length > 1 ? ` ${t("messages_more_refused", { count: refused.length - 1 })}` : "";
    if (refused.length) announce(notTaken(refused[0]) + others, { wrong: true });
    for (const file of files.filter((file) => !refused.includes(file))) {
      if (this.photos.size >= Number(this.dataset.most)) {
        tellProblem(this.wrong, new Told(t("messages_photos_most", { most: this.dataset.most })));
        break;
      }
      const url = URL.createObjectURL(file);
      const row = h("li", {}, h("img", { src: url, alt: file.name, width: 88, height: 88 }));
      const drop = () => {
        URL.revokeObjectURL(url);
        this.photos.delete(row);
        row.remove();
        this.keeper.save();
        this.field.focus();
      };
      row.append(h("button", { type: "button", "aria-label": `${t("remove")}: ${file.name}`, onclick: drop }, icon("close")));
      this.photos.set(row, { file });
      this.chosen.append(row);
    }
    this.keeper.save();
    this.field.focus();
  }

  /** Resolves with the media. Sends nothing unless all can be sent. */
  async uploadAll(photos, isAgain) {
    const unsent = photos.filter(({ media }) => isAgain || !media);
    for (const photo of unsent) photo.file = await fitting(photo.file, Number(this.dataset.bytes));
    if (unsent.length) await requireRoom({ size: unsent.reduce((sum, { file }) => sum + file.size, 0) });
    return Promise.all(photos.map((photo) => this.upload(photo, isAgain)));
  }

  async upload(photo, isAgain) {
    if (photo.media && !isAgain) return photo.media;
    const { file } = photo;
    const promise = await call("POST", "/v1/media/upload", { body: { content_type: typeOf(file) || file.type, size: file.size }, key: attempt() });
    await put(promise.upload_url, file, { onprogress: () => {} });
    photo.media = promise.media_id;
    return photo.media;
  }

  // --- sending
  async send() {
    const [typed, photos] = [this.field.value, [...this.photos]];
    const button = this.form.querySelector("button:not([type])");
    const post = this.form.elements.post?.value; // that somebody shares
    if (isHeld(button) || !(typed.trim() || photos.length || post)) return;
    hold(button, true);
    tellProblem(this.wrong, null);
    try {
      const path = this.talk ? `/v1/conversations/${this.talk}/messages` : `/v1/users/${this.dataset.to}/messages`;
      const upload = (isAgain) => this.uploadAll(photos.map(([, photo]) => photo), isAgain);
      checkTexts(this.form);
      this.sent(await sendMessage(this.keeper, path, { text: typed.trim(), post_id: post }, upload), typed, photos.map(([row]) => row));
    } catch (error) {
      tellProblem(this.wrong, error.code === "forbidden" || error.code === "new_account_limit" ? new Told(t("messages_only_followers")) : error);
      if (!(error instanceof Unsure)) this.wrong.prepend(`${t("messages_failed")} `);
    } finally {
      hold(button, false);
      this.field.focus();
    }
  }

  /** Take the text and the rows of a message out of the form. What was added meanwhile stays. */
  sent(message, typed, rows) {
    const { value } = this.field;
    this.keeper.forget();
    this.field.value = value.startsWith(typed) ? value.slice(typed.length).trimStart() : value;
    for (const row of rows) {
      this.photos.delete(row);
      row.remove();
    }
    this.keeper.save();
    tellProblem(this.wrong, null);
    // An answer accepts a request, which changes the rest of the page. A shared post is in the page's address.
    if (!this.talk || this.form.elements.post || this.dataset.request === "true") location.replace(href(`/messages/${message.conversation_id}`));
    else this.show([message], true);
  }

  // --- messages
  /** Insert or replace messages, whose numbers give their order. */
  show(messages, follow = false) {
    const { scrollHeight, scrollTop, clientHeight } = this.scroller;
    const isNear = scrollHeight - scrollTop - clientHeight < NEAR_PX;
    for (const message of messages) {
      const row = messageView(message, this.talk, this.isGroup);
      const known = this.list.querySelector(`[data-message="${message.id}"]`);
      if (known) {
        known.replaceWith(row);
        continue;
      }
      const next = [...this.list.children].findLast((one) => Number(one.dataset.number) < message.number);
      if (next) next.after(row);
      else this.list.prepend(row);
    }
    tellTimes(this.list);
    if (follow || isNear) this.scroller.scrollTop = this.scroller.scrollHeight;
  }

  async earlier() {
    const before = this.scroller.scrollHeight;
    try {
      const page = await call("GET", `/v1/conversations/${this.talk}/messages?cursor=${encodeURIComponent(this.cursor)}`);
      this.cursor = page.next_cursor;
      this.show(page.messages);
      this.scroller.scrollTop += this.scroller.scrollHeight - before;
      this.querySelector(".rest-above").hidden = !this.cursor;
    } catch {
      announce(t("load_failed"), { wrong: true });
    }
  }

  /** Load what is new, after an event or a pause without a connection. */
  async refresh() {
    if (!this.talk) return;
    const [messages, talk] = await Promise.all([this.latest(), call("GET", `/v1/conversations/${this.talk}`)]);
    this.show(messages);
    this.tellSeen(talk);
    this.read();
  }

  /** The newest messages, back to those that the page has: many may have arrived while the device was asleep. */
  async latest() {
    const known = Number(this.list.lastElementChild?.dataset.number ?? 0);
    const path = `/v1/conversations/${this.talk}/messages`;
    let page = await call("GET", path);
    const found = page.messages;
    while (known && page.next_cursor && (found.at(-1)?.number ?? Infinity) > known + 1) {
      if (found.length > MISSED_MAX) {
        location.reload();
        break;
      }
      page = await call("GET", `${path}?limit=100&cursor=${encodeURIComponent(page.next_cursor)}`);
      found.push(...page.messages);
    }
    return found;
  }

  tellSeen(talk) {
    const last = this.list.lastElementChild;
    const readers = last?.classList.contains("own") ? talk.members.filter(({ read }) => read !== null && read >= Number(last.dataset.number)) : [];
    const names = namesOf(readers.map(({ user }) => user));
    this.querySelector(".seen").textContent = !readers.length ? "" : talk.is_group ? t("messages_seen_by", { names }) : t("messages_seen");
  }

  /** Mark everything as read while somebody looks at it. A request is read without telling anybody. */
  async read() {
    const last = this.list?.lastElementChild?.dataset;
    if (!last || document.hidden || this.reading || this.readUpTo === last.message) return;
    this.reading = true;
    this.readUpTo = last.message;
    try {
      await call("POST", `/v1/conversations/${this.talk}/read`, { body: { message_id: last.message }, key: attempt() });
      document.querySelector(`.talk-entry[data-talk="${this.talk}"]`)?.classList.remove("unread");
      document.querySelector(`.talk-entry[data-talk="${this.talk}"] .number`)?.remove();
      lookAtMessages();
    } catch {
      this.readUpTo = null; // the next message tries again
    }
    await pause(READ_EVERY_MS);
    this.reading = false;
    if (this.readUpTo) this.read();
  }

  async delete_(row) {
    const own = row.classList.contains("own");
    const path = `/v1/conversations/${this.talk}/messages/${row.dataset.message}`;
    const box = h("input", { type: "checkbox", name: "mine" });
    const read = () => !own || box.checked;
    const act = (mine) => call("DELETE", `${path}?for=${mine ? "me" : "everyone"}`);
    const fields = own ? [h("label", { class: "tick" }, box, h("span", {}, t("messages_only_me")))] : [];
    const detail = t(own ? "messages_delete_more" : "messages_delete_mine");
    const mine = await ask({ title: t("messages_delete"), detail, confirm: t("delete"), danger: true, fields, read, act });
    if (mine === null) return;
    if (mine) row.remove();
    else this.show([await call("GET", path)]);
    this.field.focus();
  }
}

/** The only person who has this username or full name, as `typed_people` finds them for forms. */
async function personCalled(name) {
  const plain = (text) => text.normalize("NFKD").replace(/\p{M}/gu, "").toLowerCase().split(/\s+/).join(" ");
  const { people } = await call("GET", `/v1/search?kind=people&q=${encodeURIComponent(name.slice(0, 100))}`);
  const meant = people.filter((user) => [user.username, `@${user.username}`, !name.startsWith("@") && user.display_name].some((own) => own && plain(own) === plain(name)));
  if (meant.length === 1) return meant[0];
  throw new Told(meant.length ? t("picker_namesakes", { name, usernames: meant.map(({ username }) => `@${username}`).join(", ") }) : t("picker_unknown", { names: name }));
}

/** The buttons of a group that need a script. */
function listenToMenu(menu, talk) {
  const path = `/v1/conversations/${talk}`;
  const asked = async (title, field, act) => (await ask({ title, confirm: t("save"), fields: [field], act, kept: `${path} ${title}` })) && location.reload();
  menu.addEventListener("click", async ({ target }) => {
    const button = target.closest("[data-act]");
    if (button?.dataset.act === "rename") {
      const field = h("input", { name: "name", value: button.dataset.name, required: true, maxlength: 100, dir: "auto", "aria-label": t("messages_group_name") });
      asked(t("messages_group_name"), field, () => call("PATCH", path, { body: { name: field.value.trim() } }));
    }
    if (button?.dataset.act === "add") {
      const { peoplePicker } = await import("./people_picker.js");
      const picker = peoplePicker("people", t("people"), { many: true });
      asked(t("picker_add_people"), picker, async () => {
        const typed = picker.field.value.trim();
        const known = await Promise.all(typed.split(/\s*[,;\n]\s*/).filter(Boolean).map(personCalled));
        const found = [...picker.chosen, ...known];
        await call("POST", `${path}/members`, { body: { user_ids: found.map(({ id }) => id) }, key: attempt() });
      });
    }
  });
}

class TalkList extends HTMLElement {
  connectedCallback() {
    tellTimes(this);
  }

  async refresh() {
    if (location.search) return; // a later page of the list
    const page = await call("GET", `/v1/conversations?requests=${this.dataset.requests}`);
    this.querySelector("ul").replaceChildren(...page.conversations.map((talk) => entryView(talk, this.dataset.open)));
    const requests = this.querySelector(".requests"); // The list of requests has no such link.
    if (requests) {
      requests.hidden = !page.requests;
      requests.firstChild.textContent = t("messages_requests_waiting", { count: page.requests });
    }
    this.querySelector(".empty-line").hidden = page.conversations.length > 0 || requests?.hidden === false;
    tellTimes(this);
    tellMessages(page.unread_with_requests);
  }
}

component("message-thread", MessageThread);
component("talk-list", TalkList);
const thread = document.querySelector("message-thread");
const list = document.querySelector("talk-list");
const quietly = (loading) => loading.catch((error) => console.warn("not up to date:", error.message));

/** Load what has changed; events that arrive meanwhile share the next request. */
function follower(refresh) {
  let running = false;
  let again = false;
  return async () => {
    again = true;
    if (running) return;
    running = true;
    while (again) {
      again = false;
      await quietly(refresh());
      await pause(REFRESH_MS);
    }
    running = false;
  };
}

const followList = follower(() => list.refresh());
const followThread = follower(() => thread.refresh());
function changed({ conversation_id: talk } = {}) {
  followList();
  if (thread?.talk && (!talk || talk === thread.talk)) followThread();
}
if (!("kept" in document.documentElement.dataset)) {
  import("./events.js").then(({ listen }) => {
    for (const name of ["message", "message_deleted", "messages_read", "conversation", "reload", "live"]) listen(name, changed);
  });
  addEventListener("online", () => changed()); // a stream can outlast a break in which requests failed
  // Without a stream, the page looks for itself.
  setInterval(() => document.hidden || "live" in document.documentElement.dataset || changed(), POLL_MS);
}
const menu = document.querySelector(".talk-head .talk-menu");
if (menu) listenToMenu(menu, thread.talk);
