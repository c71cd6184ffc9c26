// Shows photos on the whole screen. A tap, the wheel, two fingers or + and - zoom. Larger files are loaded when the screen
// can show more than the present one has.

import { show } from "./announce.js";
import { conceal, h, icon } from "./dom.js";
import { albumText } from "./pictures.js";
import { forward, t } from "./words.js";

const SWIPE_PX = 50;
const DRAG_PX = 4; // a shorter movement of the mouse is a click
const STEP = 1.5; // zoom of a key
const WHEEL_STEP = 0.0015; // zoom per pixel, as a power of e; touchpads send small steps, with `ctrlKey`
const PINCH_STEP = 0.01;
const CLOSER = 2; // how far beyond its full size a photo can be enlarged
const WHOLE_MIN = 2; // what a tap zooms to at least
const ENOUGH = 0.9; // a file with this share of the needed pixels is not replaced
const SETTLED_MS = 200; // after the last zoom, before a larger file is loaded
const AGAIN_MS = [1000, 2000, 4000, 8000, 16000]; // the server sends a smaller file until a large one is made

/** A photo of a post: its files in the format that the browser has chosen, smallest first, and the one that is loaded. */
function pictureOf(shot) {
  const small = shot.querySelector("img");
  const { currentSrc, alt } = small;
  const form = /\.avif(\?|$)/.test(currentSrc) ? "avif" : "webp";
  const source = shot.querySelector(`source[type="image/${form}"]`) ?? shot.querySelector("source");
  const files = source.srcset.split(", ").map((entry) => {
    const [url, width] = entry.split(" ");
    return { url, width: Number.parseInt(width, 10) };
  });
  const [width, height] = ["width", "height"].map((name) => Number(small.getAttribute(name)) || 1); // of the original
  return { files, width, height, alt, src: currentSrc || files[0].url };
}

/** The smallest of the files that is sharp at this width in CSS pixels. */
export const fileFor = (files, shownWidth) => files.find(({ width }) => width >= shownWidth * devicePixelRatio * ENOUGH) ?? files.at(-1);

/** One photo on the stage: its size there, and the file that is shown. */
class Photo {
  constructor(stage, { files, width, height, alt, src }) {
    Object.assign(this, { stage, files, width, height, alt });
    this.scale = 1;
    this.pixels = 0; // the width of the loaded file
    this.wanted = null; // the file that is being loaded
    this.image = h("img", { src, alt, draggable: "false" });
    stage.replaceChildren(this.image);
    this.layOut();
    this.load();
  }

  /** CSS pixels per pixel of the original, if the photo fits the screen. */
  get fitting() {
    return Math.min(this.stage.clientWidth / this.width, this.stage.clientHeight / this.height);
  }

  /** The scale at which a pixel of the largest file is a pixel of the screen. */
  get whole() {
    return Math.max(WHOLE_MIN, this.files.at(-1).width / devicePixelRatio / (this.width * this.fitting));
  }

  layOut() {
    for (const image of this.stage.querySelectorAll("img")) {
      image.style.width = `${this.width * this.fitting * this.scale}px`;
      image.style.height = `${this.height * this.fitting * this.scale}px`;
    }
    this.stage.classList.toggle("whole", this.scale > 1);
    this.stage.ariaPressed = String(this.scale > 1);
  }

  /** Zoom, so that the point at `x`, `y` of the screen stays where it is. */
  zoom(scale, x = innerWidth / 2, y = innerHeight / 2) {
    const before = this.image.getBoundingClientRect();
    const [across, down] = [(x - before.left) / before.width, (y - before.top) / before.height];
    this.scale = Math.max(1, Math.min(this.whole * CLOSER, scale));
    this.layOut();
    const after = this.image.getBoundingClientRect();
    this.stage.scrollBy(after.left + across * after.width - x, after.top + down * after.height - y);
    clearTimeout(this.settled);
    this.settled = setTimeout(() => this.image.isConnected && this.load(), SETTLED_MS);
  }

  /** Load a larger file if the screen can show it. */
  load() {
    const file = fileFor(this.files, this.width * this.fitting * this.scale);
    if (file.width > Math.max(this.pixels, this.wanted?.width ?? 0)) this.bring(file);
  }

  bring(file, tries = 0) {
    this.wanted = file;
    // A document requests the same URL only once.
    const src = tries ? `${file.url}${file.url.includes("?") ? "&" : "?"}again=${tries}` : file.url;
    const next = h("img", { src, alt: "", class: "coming", draggable: "false" });
    next.addEventListener("load", () => {
      const isCurrent = this.wanted === file && next.isConnected;
      if (!isCurrent || next.naturalWidth <= this.pixels) next.remove();
      else this.take(next);
      if (!isCurrent) return;
      if (next.naturalWidth >= file.width * ENOUGH || tries >= AGAIN_MS.length) this.wanted = null;
      else setTimeout(() => this.wanted === file && this.image.isConnected && this.bring(file, tries + 1), AGAIN_MS[tries]);
    });
    this.stage.append(next);
    this.layOut();
  }

  take(next) {
    this.pixels = next.naturalWidth;
    next.alt = this.alt;
    next.classList.remove("coming");
    this.image.remove();
    this.image = next;
  }
}

/** A dialog with a stage, buttons, keys and gestures. `turn` gets -1 or 1. */
export class Viewer {
  photo = null;

  constructor(label, turn) {
    const button = (by, name, text) =>
      h("button", { class: "turn", type: "button", "data-turn": by, "aria-label": t(text), onclick: () => turn(by) }, icon(name));
    const close = h("button", { class: "turn close", type: "button", "aria-label": t("close"), onclick: () => this.dialog.close() }, icon("close"));
    const toggle = (x, y) => this.photo.zoom(this.photo.scale > 1 ? 1 : this.photo.whole, x, y);
    this.stage = h("div", { class: "stage", role: "button", tabindex: 0 });
    [this.back, this.on] = [button(-1, "left", "previous_photo"), button(1, "right", "next_photo")];
    this.dialog = h("dialog", { class: "viewer", "aria-label": label }, this.stage, this.back, this.on, close);
    listenToMouse(this.stage, () => this.photo, toggle);
    listenToFingers(this.stage, () => this.photo, turn);
    this.dialog.addEventListener("keydown", (event) => {
      const [{ key, target }, { photo }] = [event, this];
      if (event.defaultPrevented || target.matches("select")) return;
      const scale = { "+": photo.scale * STEP, "=": photo.scale * STEP, "-": photo.scale / STEP, 0: 1 }[key];
      const by = { ArrowLeft: -forward, ArrowRight: forward, PageUp: -1, PageDown: 1 }[key];
      if (scale) photo.zoom(scale);
      else if (["Enter", " "].includes(key) && target === this.stage) toggle();
      else if (by && photo.scale === 1) turn(by); // otherwise the arrows move the photo
      else return;
      event.preventDefault();
    });
  }

  /** Resolves when the dialog has closed. Call `place` next. */
  open() {
    const resized = new ResizeObserver(() => this.photo.zoom(this.photo.scale));
    resized.observe(this.stage);
    return show(this.dialog).finally(() => resized.disconnect());
  }

  /** `picture` is like the result of `pictureOf`. */
  place(picture) {
    this.photo = new Photo(this.stage, picture);
    this.stage.ariaLabel = `${t("expand")}: ${picture.alt}`;
  }
}

/** Show the photos of `shots` (elements of a post), starting with number `at`. */
export function view(shots, at) {
  const films = [...shots].filter((shot) => shot.querySelector("video-player")).length;
  const viewer = new Viewer(t(albumText(films, shots.length), { count: shots.length }), turn);
  const { dialog, stage } = viewer;
  dialog.dataset.post = shots[0].closest("[data-post]").dataset.post; // signed.js needs it
  function turn(by) {
    at = Math.max(0, Math.min(shots.length - 1, at + by));
    viewer.place(pictureOf(shots[at]));
    const front = playVideo(dialog, stage, shots[at]) ?? stage;
    if (front !== stage) listenToFingers(front, () => viewer.photo, turn);
    conceal(viewer.back, at === 0, front);
    conceal(viewer.on, at === shots.length - 1, front);
  }
  const closed = viewer.open();
  turn(0);
  return closed;
}

/** If the shot is a video, put its player above the stage, which has the poster, and return it. Ends the previous one. */
function playVideo(dialog, stage, shot) {
  const last = dialog.querySelector("video-player");
  const isFocused = document.activeElement === stage || last?.contains(document.activeElement);
  last?.remove();
  const player = shot.querySelector("video-player")?.copy() ?? null;
  stage.inert = player !== null;
  if (player) stage.after(player);
  if (isFocused) (player ?? stage).focus({ preventScroll: true });
  return player;
}

function listenToMouse(stage, photo, toggle) {
  let from = null; // where the mouse was pressed, and how far the photo was moved then
  let dragged = false;
  stage.addEventListener("pointerdown", (event) => {
    dragged = false;
    if (event.pointerType !== "mouse" || event.button !== 0 || photo().scale === 1) return;
    from = { x: event.clientX + stage.scrollLeft, y: event.clientY + stage.scrollTop, clientX: event.clientX, clientY: event.clientY };
    stage.setPointerCapture(event.pointerId);
  });
  stage.addEventListener("pointermove", ({ clientX, clientY }) => {
    if (!from) return;
    dragged ||= Math.hypot(clientX - from.clientX, clientY - from.clientY) > DRAG_PX;
    if (dragged) stage.scrollTo(from.x - clientX, from.y - clientY);
  });
  for (const end of ["pointerup", "pointercancel"]) stage.addEventListener(end, () => (from = null));
  stage.addEventListener("click", ({ clientX, clientY }) => !dragged && toggle(clientX, clientY));
  stage.addEventListener(
    "wheel",
    (event) => {
      event.preventDefault();
      const step = event.ctrlKey ? PINCH_STEP : WHEEL_STEP;
      photo().zoom(photo().scale * Math.exp(-event.deltaY * step), event.clientX, event.clientY);
    },
    { passive: false },
  );
}

/** One finger moves an enlarged photo by scrolling, or turns to the next one. Two fingers zoom. */
export function listenToFingers(stage, photo, turn) {
  const between = ([one, other]) => Math.hypot(one.clientX - other.clientX, one.clientY - other.clientY);
  let from = null; // where a finger touched the screen
  let pinch = null; // the distance of two fingers, and the scale at that time
  stage.addEventListener("touchstart", ({ touches }) => {
    from = touches.length === 1 ? touches[0] : null;
    pinch = touches.length === 2 ? { distance: between(touches), scale: photo().scale } : null;
  }, { passive: true });
  stage.addEventListener("touchmove", (event) => {
    const { touches } = event;
    if (!pinch || touches.length !== 2) return;
    event.preventDefault();
    const [x, y] = [(touches[0].clientX + touches[1].clientX) / 2, (touches[0].clientY + touches[1].clientY) / 2];
    photo().zoom((pinch.scale * between(touches)) / pinch.distance, x, y);
  }, { passive: false });
  stage.addEventListener("touchend", ({ changedTouches, touches }) => {
    if (!touches.length) pinch = null;
    if (!from || photo().scale > 1) return;
    const [x, y] = [changedTouches[0].clientX - from.clientX, changedTouches[0].clientY - from.clientY];
    if (Math.abs(x) > Math.max(SWIPE_PX, Math.abs(y))) turn(-Math.sign(x) * forward);
  });
}
