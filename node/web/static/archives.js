// Imports archives on the page with a user's data: this device opens them, and uploads what their posts need.
//
// Posts that exist are left out. So an import that was interrupted continues when the same files are chosen again.
// If an archive only links to photos, the server fetches them, also after this page was closed.

import { Damaged, members } from "./archive_files.js";
import { Refused, Unreachable, call, pause, transferSigned } from "./api.js";
import { href } from "./addresses.js";
import { component, conceal, h, hold, isHeld } from "./dom.js";
import { readPlan } from "./import_plan.js";
import { keeperOf } from "./form_keeper.js";
import { Told, problemText, tellProblem } from "./problems.js";
import { forgetUploads, uploadResumable } from "./resumable.js";
import { t } from "./words.js";

const AT_ONCE = 4; // uploads
const POSTS_AT_ONCE = 20;
const RESUMABLE_BYTES = 32 * 1024 * 1024;
const REFUSED_FILE = [413, 415, 422]; // other files of the post may be fine
const BUSY = [408, 429, 500, 502, 503, 504];
const AGAIN_MS = 1000; // doubles with each retry
const AGAIN_MS_MAX = 30000;
const ITEMS_SHOWN = 200;
const NAMES_SHOWN = 10; // in one sentence
const BODY_LETTERS = 300000; // of a request with posts
const LOOK_MS = 2000; // for photos that the server fetches
const LINKED = "/v1/imports/linked";
const PROFILE = "profile"; // stands for a post, with the profile picture

/** Repeat a request until the server is reachable. */
async function patient(send, signal) {
  for (let wait = AGAIN_MS; ; wait = Math.min(AGAIN_MS_MAX, 2 * wait)) {
    try {
      return await send();
    } catch (error) {
      if (!(error instanceof Unreachable) && !BUSY.includes(error.status)) throw error;
      await pause(wait);
      signal.throwIfAborted();
    }
  }
}

/** One import: `results` has an object with `name`, `state` and `why` for each item. */
class Import {
  constructor(plan, signal, onprogress) {
    this.signal = signal;
    this.onprogress = onprogress;
    this.results = plan.skipped.map(({ name, reason }) => ({ name, state: "skipped", why: t(`archives_why_${reason}`) }));
    this.wanted = new Map(); // files by their paths
    this.fetches = plan.fetches;
    this.ready = [];
    this.failure = null;
    this.picture = null; // the token of the profile picture
    this.sent = this.total = 0;
    for (const post of plan.posts.values()) {
      if (post.post_id) this.results.push({ name: post.name, state: "exists" });
      else this.want(post);
    }
    const { picture } = plan.profile;
    if (picture && !picture.url) this.want({ key: PROFILE, files: [picture] });
  }

  /** A post needs its photos and videos, subtitles, and the photos of guests. */
  want(post) {
    const { files, guest_photos: guests = [] } = post;
    const waiting = { post, left: 0, files: files.map(() => null), captions: files.map(() => []), guests: [], why: [] };
    const add = (path, use) => {
      this.total += 1;
      waiting.left += 1;
      if (!this.wanted.has(path)) this.wanted.set(path, []);
      this.wanted.get(path).push({ waiting, ...use });
    };
    for (const [place, { path, alt, focus, edit, facts, captions = [] }] of files.entries()) {
      add(path, { keep: (stored) => (waiting.files[place] = { ...stored, alt, ...(focus && { focus }), ...(edit && { edit }), ...(facts && { facts }) }) });
      for (const { path: text, language, label } of captions) {
        add(text, { to: "captions", type: "text/vtt", keep: ({ file }) => waiting.captions[place].push({ file, language, label }) });
      }
    }
    for (const { path, name, waiting: waits } of guests) {
      add(path, { isSmall: true, keep: ({ file }) => waiting.guests.push({ file, name, ...(waits && { waiting: true }) }) });
    }
  }

  /** Documents may name a file without the folders above it. */
  takeWanted(name) {
    for (let path = name; path; path = path.includes("/") ? path.slice(path.indexOf("/") + 1) : "") {
      const found = this.wanted.get(path);
      this.wanted.delete(path);
      if (found) return found;
    }
    return [];
  }

  async run(files) {
    const running = new Set();
    for (const file of files) {
      for await (const member of members(file)) {
        const uses = this.takeWanted(member.name);
        if (!uses.length) continue;
        const blob = await member.blob().catch((error) => error);
        for (const use of uses) {
          const task = this.upload(use, member, blob, file.lastModified)
            .catch((error) => (this.failure ??= error))
            .finally(() => running.delete(task));
          running.add(task);
          if (running.size >= AT_ONCE) await Promise.race(running);
          if (this.failure) throw this.failure;
        }
        this.signal.throwIfAborted();
      }
    }
    await Promise.all(running);
    if (this.failure) throw this.failure;
    this.leaveOutCaptions();
    await this.create(1);
    const missing = new Map([...this.wanted].flatMap(([path, uses]) => uses.map(({ waiting }) => [waiting, path])));
    for (const [waiting, path] of missing) {
      const { post, files } = waiting;
      if (post.key === PROFILE) continue;
      if (this.fetches && post.files.every(({ url }, place) => files[place] || url)) {
        for (const [place, { url, alt }] of post.files.entries()) files[place] ??= { url, alt };
        this.ready.push(waiting);
      } else this.results.push({ name: post.name, state: "missing", why: t("archives_why_missing", { path }) });
    }
    await this.create(1);
  }

  async upload(use, member, blob, lastModified) {
    const { waiting } = use;
    try {
      if (blob instanceof Error) throw blob;
      use.keep(await this.store(member, blob, use, lastModified));
    } catch (error) {
      if (!(error instanceof Damaged) && !REFUSED_FILE.includes(error.status)) throw error;
      waiting.why.push(`${member.name}: ${error instanceof Damaged ? t("archives_why_unreadable") : problemText(error)}`);
    }
    this.sent += 1;
    this.onprogress(this.sent, this.total);
    this.count(waiting);
    await this.create(POSTS_AT_ONCE);
  }

  /** One of the files that a post needs is uploaded or left out. */
  count(waiting) {
    waiting.left -= 1;
    if (!waiting.left && waiting.post.key === PROFILE) this.picture = waiting.files[0]?.file;
    else if (!waiting.left) this.ready.push(waiting);
  }

  /** Import videos without the subtitles that the archives name, but do not have. */
  leaveOutCaptions() {
    for (const [path, uses] of this.wanted) {
      if (!uses.every(({ to }) => to === "captions")) continue;
      this.wanted.delete(path);
      for (const { waiting } of uses) {
        waiting.why.push(t("archives_why_missing", { path }));
        this.count(waiting);
      }
    }
  }

  async store(member, blob, { waiting, to = "files", type = "application/octet-stream", isSmall }, lastModified) {
    const name = member.name.slice(member.name.lastIndexOf("/") + 1);
    if (blob.size > RESUMABLE_BYTES && !isSmall && waiting.post.key !== PROFILE) {
      const file = new File([blob], name, { lastModified });
      return { media_id: await uploadResumable(file, { signal: this.signal, onprogress: () => {}, onwait: () => {} }) };
    }
    const headers = { "Content-Type": type };
    const send = () => transferSigned("POST", `/v1/imports/${to}`, blob, { headers, signal: this.signal });
    return { file: JSON.parse((await patient(send, this.signal)).responseText).file };
  }

  /** Create the posts whose files are uploaded, if there are enough. */
  async create(least) {
    while (this.ready.length >= least) {
      const [batch, posts] = this.batch();
      if (!batch.length) continue;
      const { results } = await patient(() => call("POST", "/v1/imports/posts", { body: { posts }, signal: this.signal }), this.signal);
      forgetUploads(batch.flatMap(({ files }) => files.map((file) => file?.media_id)));
      for (const [place, { state, detail, code, post_id }] of results.entries()) {
        const { post, why } = batch[place];
        post.post_id = post_id;
        const reason = state === "failed" ? problemText(new Refused(0, { detail, code })) : why.join("; ");
        this.results.push({ name: post.name, key: post.key, state, why: reason, notes: post.notes });
      }
    }
  }

  /** The next posts, and what is sent of them. Posts without any usable file have failed. */
  batch() {
    const [batch, posts] = [[], []];
    for (let letters = 0; this.ready.length && batch.length < POSTS_AT_ONCE; ) {
      const waiting = this.ready[0];
      const fields = fieldsOf(waiting);
      letters += JSON.stringify(fields).length;
      if (batch.length && letters > BODY_LETTERS) break;
      this.ready.shift();
      if (fields.files.length) {
        batch.push(waiting);
        posts.push(fields);
      } else this.results.push({ name: waiting.post.name, state: "failed", why: waiting.why.join("; ") });
    }
    return [batch, posts];
  }

  /** Wait until the server has fetched what the archive only links to. */
  async fetched(onfetching) {
    const waiting = new Map(this.results.filter(({ state }) => state === "fetching").map((one) => [one.key, one]));
    while (waiting.size) {
      const { fetching } = await patient(() => call("GET", `${LINKED}?limit=1`, { signal: this.signal }), this.signal);
      if (!fetching) break;
      onfetching(fetching);
      await pause(LOOK_MS);
      this.signal.throwIfAborted();
    }
    for (let cursor = ""; waiting.size && cursor !== null; ) {
      const page = await patient(() => call("GET", `${LINKED}?limit=100${cursor && `&cursor=${encodeURIComponent(cursor)}`}`, { signal: this.signal }), this.signal);
      for (const { key, state, detail } of page.items) {
        const one = waiting.get(key);
        if (one) Object.assign(one, { state, why: detail ?? one.why });
      }
      cursor = page.next_cursor;
    }
  }
}

function fieldsOf({ post, files, captions, guests }) {
  const { key, created_at, caption, location: place, date, license, show_facts, original_download, draft, sensitive, audience } = post;
  const own = { key, created_at, caption, location: place, date, license, show_facts, original_download, draft, sensitive, audience };
  own.files = files.map((file, number) => (file && captions[number].length ? { ...file, captions: captions[number] } : file)).filter(Boolean);
  if (post.publish_at) own.publish_at = post.publish_at;
  if (post.local_only) own.local_only = true;
  if (post.unpublished) own.unpublished = true;
  if (Object.keys(post.choices ?? {}).length) own.choices = post.choices;
  if (post.comments?.length) own.comments = post.comments;
  if (guests.length) own.guest_photos = guests;
  if (files.some((file) => file?.url)) own.name = post.name;
  return own;
}

/** Take the settings over before any post, so that the account is private first. Returns those that have changed, and
 * adds what was left out to the plan. */
async function takeSettings({ settings, skipped }, signal) {
  const taken = new Set();
  for (const text of settings) {
    const answer = await patient(() => call("POST", "/v1/imports/settings", { body: JSON.parse(text), signal }), signal);
    for (const name of answer.taken) taken.add(name);
    skipped.push(...(answer.skipped ?? [])); // older nodes have none
  }
  return taken;
}

/** Make albums, highlights and pins of the posts that exist now. Returns a result for each that failed. */
async function takeCollections({ posts, collections }, signal) {
  const ids = new Map([...posts.values()].map(({ source_id, post_id }) => [source_id, post_id]));
  const failed = [];
  for (const collection of collections) {
    const items = collection.items.map((item) => ({ ...item, post: ids.get(item.post) })).filter(({ post }) => post);
    try {
      await patient(() => call("POST", "/v1/imports/collections", { body: { ...collection, items }, signal }), signal);
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      failed.push({ name: collection.title || t("archives_pins"), state: "failed", why: problemText(error) });
    }
  }
  return failed;
}

/** Take name, text and picture of the profile over if there are none here. Returns what was taken, and why a picture was not. */
async function fillProfile({ profile, fetches }, picture) {
  const body = {};
  if (profile.display_name) body.display_name = profile.display_name;
  if (profile.bio) body.bio = profile.bio;
  if (profile.website) body.website = profile.website;
  if (picture) body.picture = picture;
  else if (profile.picture?.url && fetches) body.picture_url = profile.picture.url;
  if (!Object.keys(body).length) return null;
  return call("POST", "/v1/imports/profile", { body });
}

class ArchiveImport extends HTMLElement {
  connectedCallback() {
    this.form = this.querySelector("form");
    this.button = this.form.querySelector("button:not([type])");
    this.stop = this.form.querySelector('[data-act="stop"]');
    this.status = this.querySelector(".progress");
    this.wrong = this.querySelector(".wrong");
    this.report = this.querySelector("[data-report]");
    this.form.addEventListener("submit", (event) => {
      event.preventDefault();
      if (!isHeld(this.button)) this.begin();
    });
  }

  async begin() {
    const { files, visibility } = this.form.elements;
    const stopping = new AbortController();
    const stop = () => stopping.abort();
    const stay = (event) => event.preventDefault(); // the browser asks before it leaves the page
    this.stop.addEventListener("click", stop);
    addEventListener("beforeunload", stay);
    hold(this.button, true);
    conceal(this.stop, false, this.button);
    tellProblem(this.wrong, null);
    this.report.replaceChildren();
    this.status.textContent = t("archives_reading");
    let run = null;
    try {
      const chosen = [...files.files];
      const plan = await readPlan(chosen, visibility.value, stopping.signal);
      this.tellNames("archives_unused_files", plan.unusedFiles);
      if (!plan.posts.size && !plan.skipped.length && !plan.people.length && !plan.settings.size) {
        throw new Told(plan.otherService ? t("archives_other_service", { name: plan.otherService }) : t("archives_nothing"));
      }
      if (plan.olderNode) this.report.append(h("p", {}, t("archives_older_node")));
      if (plan.unknownAudience) this.report.append(h("p", {}, t("archives_unknown_audience")));
      for (const name of await takeSettings(plan, stopping.signal)) this.report.append(h("p", {}, t(`archives_settings_${name}`)));
      run = new Import(plan, stopping.signal, (done, total) => {
        this.status.textContent = t("archives_sent", { done, total });
      });
      await run.run(chosen);
      run.results.push(...(await takeCollections(plan, stopping.signal)));
      this.tellProfile(await fillProfile(plan, run.picture));
      this.tellPeople(plan.people);
      removeEventListener("beforeunload", stay);
      keeperOf(this.form)?.forget();
      await run.fetched((count) => (this.status.textContent = t("archives_fetching", { count })));
    } catch (error) {
      const told = error instanceof Damaged ? new Told(t("archives_damaged")) : error;
      stop(); // other uploads
      if (error.name !== "AbortError") tellProblem(this.wrong, told);
    } finally {
      this.status.textContent = "";
      if (run) this.tellResults(run.results);
      conceal(this.stop, true, this.button);
      hold(this.button, false);
      this.stop.removeEventListener("click", stop);
      removeEventListener("beforeunload", stay);
    }
  }

  /** The number of items in each state, and what became of each, problems first. */
  tellResults(results) {
    const count = (state) => results.filter((one) => one.state === state).length;
    const states = ["imported", "exists", "fetching", "skipped", "missing", "failed"].filter((state) => state === "imported" || count(state));
    const order = ["failed", "missing", "skipped", "fetching", "imported", "exists"];
    const sorted = [...results].sort((one, other) => !one.why - !other.why || order.indexOf(one.state) - order.indexOf(other.state));
    const details = ({ state, why, notes = [] }) => [t(`archives_item_${state}`), ...notes.map((note) => t(`archives_note_${note}`)), why].filter(Boolean).join(" · ");
    const text = sorted.map((one) => `${one.name || "–"}\t${details(one)}`).join("\n");
    this.report.prepend(
      h("p", { role: "status" }, states.map((state) => t(`archives_state_${state}`, { count: count(state) })).join(" · ")),
      h("ul", { class: "entries" }, sorted.slice(0, ITEMS_SHOWN).map((one) => h("li", {}, h("strong", { dir: "auto" }, one.name || "–"), h("span", { class: "meta" }, details(one))))),
    );
    if (sorted.length <= ITEMS_SHOWN) return;
    const url = URL.createObjectURL(new Blob([text], { type: "text/plain;charset=utf-8" }));
    this.report.append(h("p", {}, h("a", { class: "link", href: url, download: "import.txt" }, t("archives_all_items", { count: sorted.length }))));
  }

  tellProfile(fields) {
    if (!fields) return;
    const taken = fields.taken.map((name) => t(`archives_profile_${name}`)).join(", ");
    if (taken) this.report.append(h("p", {}, t("archives_profile_taken", { fields: taken })));
    if (fields.failed) this.report.append(h("p", { class: "wrong" }, t("archives_profile_failed", { why: fields.failed })));
  }

  tellNames(key, names) {
    const shown = [...names.slice(0, NAMES_SHOWN), ...(names.length > NAMES_SHOWN ? ["…"] : [])];
    if (names.length) this.report.append(h("p", {}, t(key, { count: names.length, names: shown.join(", ") })));
  }

  tellPeople(people) {
    this.tellNames("archives_unknown_people", [...new Set(people.filter((one) => !one.user).map((one) => one.name))]);
    const here = people.filter((one) => one.user);
    if (!here.length) return;
    const links = here.map(({ user }) => h("li", {}, h("a", { class: "link", href: href(`/@${user.username}`) }, `@${user.username}`)));
    this.report.append(h("p", {}, t("archives_people")), h("ul", {}, links));
  }
}

component("archive-import", ArchiveImport);
