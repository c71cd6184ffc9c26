// @ts-check
// Keeps a marker's changes on the device until the server has them. Each has one field and is sent alone, so a
// refusal affects no other. Tabs share the queue, and sending a change twice does no harm.

import { STORED } from "./addresses.js";
import { Refused, Unreachable, call, calm } from "./api.js";
import { recall, retain } from "./device.js";
import { me } from "./dom.js";
import { problemText } from "./problems.js";
import { t } from "./words.js";

/**
 * @typedef {{contest: string, query: string, linkedJudge: ?string, chosenJudge: ?string, scale: number[]}} Setup
 * @typedef {object} Change
 * @property {string} id
 * @property {string} entry
 * @property {number} number
 * @property {?string} judge for whom an organiser types
 * @property {"mark" | "comment" | "held" | "award"} field
 * @property {string | number | boolean | null} value
 * @property {string} [refusal] the cause; the change stays until it is replaced or discarded
 */

const RETRY_MS = 1000; // doubles with each failure …
const RETRY_MS_MAX = 16000;
// Problems of one change. Others, such as an ended session or a replaced link, let all changes wait.
const FINAL = ["not_found", "conflict", "invalid_field", "malformed_json", "text_not_allowed", "texts_not_accepted"];

/** @type {(method: string, path: string, options?: any) => Promise<any>} */
export const request = call;

/** Wait before a retry, at most until the network is back. @param {number} failures */
export const backOff = (failures) =>
  calm(Math.min(RETRY_MS * 2 ** failures, RETRY_MS_MAX), new AbortController().signal);

/** Explain a failed request. Other errors are thrown again. @param {unknown} error @returns {string} */
export function causeOf(error) {
  if (error instanceof Unreachable) return problemText(error);
  if (!(error instanceof Refused)) throw error;
  if (error.code === "link_ended") return t("contests_marking_link_ended");
  if (error.code === "not_found") return t("contests_marking_withdrawn");
  if (error.message.includes("marking has ended")) return t("contests_no_counted");
  if (error.message.includes("totals are secret")) return t("contests_no_voting");
  return problemText(error);
}

const MEMBER_PREFIX = `${STORED}marks-`;
const JUDGE_PREFIX = `judge-${STORED}`;

/** @param {string} contest */
const judgePrefix = (contest) => `${JUDGE_PREFIX}${contest}-`;

/** The changes of a contest's judges that wait on this device. @param {string} contest @returns {Change[]} */
export const unsentChanges = (contest) =>
  Object.keys(localStorage).flatMap((name) => (name.startsWith(judgePrefix(contest)) && recall(localStorage, name)) || []);

/** Whether changes of any contest wait on this device, which signing out clears. */
export const hasUnsentChanges = () =>
  Object.keys(localStorage).some((name) => name.startsWith(MEMBER_PREFIX) || name.startsWith(JUDGE_PREFIX));

export class MarkQueue {
  /** Why the changes wait; empty while sending works. */
  obstacle = "";
  /** The changes, if the device cannot store them. @type {?Change[]} */
  unstored = null;
  #name;
  #sending = Promise.resolve();

  /** @param {Setup} setup @param {(saved?: Change) => void} onUpdate */
  constructor(setup, onUpdate) {
    this.setup = setup;
    this.onUpdate = onUpdate;
    // A member's data is deleted when somebody else signs in (device.js). That must not affect a judge.
    const { contest, linkedJudge } = setup;
    this.#name = linkedJudge ? judgePrefix(contest) + linkedJudge : `${MEMBER_PREFIX}${contest}-${me.id}`;
    addEventListener("storage", ({ key }) => key === this.#name && onUpdate());
    addEventListener("beforeunload", (event) => this.next && event.preventDefault());
    document.addEventListener("visibilitychange", () => this.send());
  }

  /** @returns {Change[]} */
  get changes() {
    return this.unstored ?? recall(localStorage, this.#name) ?? [];
  }

  set changes(changes) {
    this.unstored = retain(localStorage, this.#name, changes) ? null : changes;
    if (!changes.length) localStorage.removeItem(this.#name);
  }

  get next() {
    return this.changes.find((change) => !change.refusal);
  }

  /** Store a change in place of an earlier one of the same field. @param {Change} change */
  add(change) {
    const others = this.changes.filter(
      ({ entry, field, judge }) => entry !== change.entry || field !== change.field || judge !== change.judge,
    );
    this.changes = [...others, change];
  }

  /** @param {Change} change */
  remove(change) {
    this.changes = this.changes.filter(({ id }) => id !== change.id);
  }

  /** Resolves when every change is saved or refused. */
  send() {
    this.#sending = this.#sending.then(async () => {
      for (let failures = 0; this.next; failures = this.obstacle ? failures + 1 : 0) {
        // The lock keeps the order among tabs. Sites without TLS have none.
        await (navigator.locks?.request(this.#name, () => this.#sendNext()) ?? this.#sendNext());
        if (this.obstacle) await backOff(failures);
      }
    });
    return this.#sending;
  }

  async #sendNext() {
    const change = this.next;
    if (!change) return;
    const { entry, field, value, judge } = change;
    const [path, body] = field === "award"
      ? [`entries/${entry}/decision`, { award: value }]
      : [`marks${this.setup.query}`, { marks: [{ entry_id: entry, [field]: value }], judge_id: judge }];
    try {
      await request("PUT", `/v1/contests/${this.setup.contest}/${path}`, { body });
    } catch (error) {
      const refusal = causeOf(error);
      const isFinal = error instanceof Refused && FINAL.includes(error.code);
      if (isFinal) this.changes = this.changes.map((other) => (other.id === change.id ? { ...other, refusal } : other));
      this.obstacle = isFinal ? "" : refusal;
      this.onUpdate();
      return;
    }
    this.obstacle = "";
    this.remove(change);
    this.onUpdate(change);
  }
}
