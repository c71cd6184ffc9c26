// @ts-check
// The projection of a club night. Each phase begins with a card, so that one key too many reveals no winner.

import { STEPS, Sheet, Stage, joined, loadEntries, part, titleOf, verdictOf, write } from "./contest_marks.js";
import { causeOf } from "./contest_queue.js";
import { t } from "./words.js";

/**
 * @typedef {import("./contest_marks.js").Entry} Entry
 * @typedef {{entry?: Entry, card?: string}} Slide
 */

const REFRESH_MS = 3000; // the judge may mark on another device
/** By the digit that follows the key A. */
const AWARDS = ["none", "first", "second", "third", "highly_commended", "commended"];
/** @type {Record<string, string>} */
const PHASE_KEYS = { r: "run", m: "marks", l: "held", w: "winners" };
/** @type {Record<string, number>} */
const MOVES = { ...STEPS, " ": 1, Enter: 1, ArrowDown: 1, ArrowUp: -1 };

const root = part("projection");
const help = /** @type {HTMLDialogElement} */ (part("help"));
const phases = (root.dataset.phases ?? "").split(" ");
const [sheet, stage] = [new Sheet(root, render), new Stage()];
let phase = phases[0];
/** @type {Slide[]} */
let slides = [{}];
let index = 0;
/** Why the phase has no entries. */
let note = t("contests_night_loading");
let isAwarding = false;

const isMarking = () => phase === "marks" || phase === "held";

function render() {
  const { entry, card } = slides[index];
  stage.show(entry, [1, 2, -1].map((step) => slides[index + step]?.entry));
  root.dataset.phase = phase;
  part("card").hidden = Boolean(entry);
  write("card-title", card ?? t(`contests_night_phase_${phase}`));
  write("card-note", note);
  write("entry-title", entry ? titleOf(entry) : "");
  write("verdict", entry ? verdict(entry) : "");
}

/** @param {Entry} entry */
function verdict(entry) {
  if (entry.author) return joined(t(`contests_award_${entry.award}`), entry.author.display_name || entry.author.username);
  if (isAwarding) return t("contests_night_awards");
  const current = sheet.current(entry);
  return isMarking() ? joined(verdictOf(current), current.award && t(`contests_award_${current.award}`)) : "";
}

/** Each class from commended up to first. Only this request has names. @returns {Promise<Slide[]>} */
async function winners() {
  await sheet.queue.send();
  const results = await loadEntries(`/v1/contests/${sheet.setup.contest}/results`, "preview=true");
  const awarded = results.filter(({ award }) => award !== "none");
  return [...new Set(awarded.map((entry) => entry.class_name))].flatMap((card) => [
    ...(card ? [{ card }] : []),
    ...awarded.filter((entry) => entry.class_name === card).reverse().map((entry) => ({ entry })),
  ]);
}

/** @param {string} name @param {number} start */
async function begin(name, start = 0) {
  const entries = sheet.entries.filter((entry) => name !== "held" || sheet.current(entry).held);
  /** @type {Slide[]} */
  const own = [{}];
  [phase, slides, note] = [name, own, t("contests_night_loading")];
  show(0);
  let cause = t("contests_night_none");
  try {
    own.push(...(name === "winners" ? await winners() : entries.map((entry) => ({ entry }))));
  } catch (error) {
    cause = `${causeOf(error)} ${t("contests_night_retry")}`;
  }
  if (slides !== own) return; // another phase has begun meanwhile
  note = own.length > 1 ? "" : cause;
  show(start);
}

/** @param {number} position */
function show(position) {
  index = Math.min(position, slides.length - 1);
  sheet.endTyping();
  render();
  history.replaceState(null, "", `#${phase}-${index}`);
}

/** A key that is held down stops at the end of its phase. @param {number} step @param {boolean} isRepeated */
function move(step, isRepeated) {
  const neighbour = phases[phases.indexOf(phase) + step];
  if (isRepeated && phase === "winners") return;
  if (slides[index + step]) show(index + step);
  else if (neighbour && !isRepeated) begin(neighbour, step > 0 ? 0 : Infinity);
}

/** Handle a key that judges an entry; false for other keys. @param {Entry} entry @param {string} key */
function judge(entry, key) {
  if (key === "h") sheet.set(entry, "held", !sheet.current(entry).held);
  else if (key === "a" && phases.includes("winners")) isAwarding = true;
  else return sheet.type(entry, key);
  return true;
}

/** @type {Record<string, () => unknown>} */
const COMMANDS = {
  Home: () => show(0),
  End: () => phase === "winners" || show(Infinity),
  f: () => (document.fullscreenElement ? document.exitFullscreen() : document.documentElement.requestFullscreen?.()),
  t: () => root.classList.toggle("without-titles"),
  s: () => part("stage").querySelector("details")?.toggleAttribute("open"),
  "?": () => help.showModal(),
};

/** @param {KeyboardEvent} event */
function onKey(event) {
  const key = event.key.length === 1 ? event.key.toLowerCase() : event.key;
  const isOnControl = event.target instanceof Element && event.target.closest("button, summary");
  if (help.open || event.ctrlKey || event.metaKey || event.altKey || key === "Shift") return;
  if (isOnControl && [" ", "Enter"].includes(key)) return;
  event.stopPropagation(); // the site's own shortcuts would leave the page
  const { entry } = slides[index];
  if (event.repeat && !MOVES[key]) return;
  if (isAwarding && entry) {
    const award = key === "Backspace" ? "by_score" : AWARDS[parseInt(key)];
    isAwarding = false;
    if (award) sheet.set(entry, "award", award);
  } else if (MOVES[key]) move(MOVES[key], event.repeat);
  else if (phases.includes(PHASE_KEYS[key])) begin(PHASE_KEYS[key]);
  else if (COMMANDS[key]) COMMANDS[key]();
  else if (!(entry && isMarking() && judge(entry, key))) return;
  event.preventDefault();
  render();
}

/** While a phase shows its card, its slides follow the entries. */
async function refresh() {
  if (phase !== "winners" && !document.hidden) await sheet.refresh();
  if (phase !== "winners" && !index) begin(phase);
  setTimeout(refresh, REFRESH_MS);
}

sheet.load().then(() => {
  setTimeout(refresh, REFRESH_MS);
  // A reload, or the choice of another judge, continues at the same slide.
  const [name, position] = location.hash.slice(1).split("-");
  begin(phases.includes(name) ? name : phase, (name !== "winners" && parseInt(position)) || 0);
  addEventListener("keydown", onKey, { capture: true });
  root.addEventListener("click", ({ target, clientX }) => {
    if (target instanceof Element && target.closest("button, summary")) return;
    isAwarding = false;
    move(clientX < innerWidth / 2 ? STEPS.ArrowLeft : STEPS.ArrowRight, false);
  });
});
for (const link of help.querySelector("nav")?.querySelectorAll("a") ?? []) {
  link.addEventListener("click", () => (link.hash = location.hash));
}
part("show-help").addEventListener("click", () => {
  part("show-help").blur(); // or else the space bar would open it again
  help.showModal();
});
addEventListener("online", render);
