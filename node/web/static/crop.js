// Lets an author rotate, straighten and crop a photo. An edit is { rotate, straighten, crop }, as the API takes it; the server
// applies it to the original (node/images/edits.py), and this script only shows it.

import { ask } from "./announce.js";
import { h } from "./dom.js";
import { language, t } from "./words.js";

const WHOLE = { x: 0, y: 0, width: 1, height: 1 };
const EDGE_PX = 1400; // of drawn pictures
const SHARE_MIN = 0.04; // of each edge
const STEP = 0.01; // for each arrow key
const ARROWS = { ArrowLeft: [-STEP, 0], ArrowRight: [STEP, 0], ArrowUp: [0, -STEP], ArrowDown: [0, STEP] };
const RATIOS = ["1:1", "4:5", "2:3", "3:2", "16:9"];
// The edges that each handle moves: -1 is the left or upper one.
const HANDLES = { nw: [-1, -1], ne: [1, -1], sw: [-1, 1], se: [1, 1], n: [0, -1], s: [0, 1], w: [-1, 0], e: [1, 0] };
const degrees = new Intl.NumberFormat(language, { minimumFractionDigits: 1 });

const within = (value, least, most) => Math.max(least, Math.min(most, value));

/** Resolves with the loaded image; rejects if this browser cannot show it. */
export async function loaded(src) {
  const image = h("img", { src });
  await image.decode();
  return image;
}

const frameOf = ({ naturalWidth: width, naturalHeight: height }, rotate) => (rotate % 180 ? [height, width] : [width, height]);

/** Takes pixels from the centre of the image to shares of what remains after the edit. */
function matrixOf(image, edit) {
  const { rotate = 0, straighten = 0 } = edit ?? {};
  const [[width, height], part] = [frameOf(image, rotate), edit?.crop ?? WHOLE];
  const angle = (Math.abs(straighten) * Math.PI) / 180;
  const cover = Math.cos(angle) + (Math.sin(angle) * Math.max(width, height)) / Math.min(width, height);
  const shares = new DOMMatrix().scale(1 / part.width, 1 / part.height).translate(0.5 - part.x, 0.5 - part.y);
  return shares.scale(1 / width, 1 / height).rotate(rotate + straighten).scale(cover);
}

/** Draw what remains of the image after the edit. */
function paint(canvas, image, edit) {
  const [[width, height], part] = [frameOf(image, edit.rotate), edit.crop ?? WHOLE];
  const scale = EDGE_PX / Math.max(width * part.width, height * part.height);
  [canvas.width, canvas.height] = [width * part.width, height * part.height].map((edge) => Math.max(1, Math.round(edge * scale)));
  const pen = canvas.getContext("2d");
  pen.setTransform(new DOMMatrix().scale(canvas.width, canvas.height).multiply(matrixOf(image, edit)));
  pen.drawImage(image, -image.naturalWidth / 2, -image.naturalHeight / 2);
  return canvas;
}

/** Things with `x` and `y` in percent, on the same spots after another edit. Those that it cuts away are left out. */
export function movedSpots(spots, image, before, after) {
  const matrix = matrixOf(image, after).multiply(matrixOf(image, before).inverse());
  return spots.flatMap((spot) => {
    const point = matrix.transformPoint({ x: spot.x / 100, y: spot.y / 100 });
    const [x, y] = [point.x, point.y].map((share) => Math.round(100 * share));
    return x === within(x, 0, 100) && y === within(y, 0, 100) ? { ...spot, x, y } : [];
  });
}

/** The edited picture, as a blob. */
export const edited = (image, edit) => new Promise((resolve) => paint(h("canvas"), image, edit).toBlob(resolve, "image/webp", 0.9));

/** The crop after a handle has moved. `ratio`: of its width to its height, both in shares; 0 if it is free. */
function resized(crop, [across, down], [right, lower], ratio) {
  const roomOf = (side, start, length) => (side < 0 ? start + length : 1 - start);
  const [roomX, roomY] = [roomOf(across, crop.x, crop.width), roomOf(down, crop.y, crop.height)];
  let width = within(crop.width + across * right, SHARE_MIN, roomX);
  let height = within(crop.height + down * lower, SHARE_MIN, roomY);
  if (ratio) {
    const wanted = Math.abs(across * right) >= Math.abs(down * lower) * ratio ? width : height * ratio;
    width = within(wanted, SHARE_MIN * Math.max(1, ratio), Math.min(roomX, roomY * ratio));
    height = width / ratio;
  }
  return { x: across < 0 ? Math.max(0, roomX - width) : crop.x, y: down < 0 ? Math.max(0, roomY - height) : crop.y, width, height };
}

const moved = (crop, [right, lower]) => ({ ...crop, x: within(crop.x + right, 0, 1 - crop.width), y: within(crop.y + lower, 0, 1 - crop.height) });

/** Show the whole image in a dialog. Resolves with the new edit, or with null. */
export function chooseEdit(image, before, warning = null) {
  let rotate = before?.rotate ?? 0;
  let crop = before?.crop ?? WHOLE;
  const canvas = h("canvas", { "aria-hidden": "true" });
  const shade = h("div", { class: "shade" });
  const said = h("p", { class: "unseen", "aria-live": "polite" });
  const angle = h("input", { id: "straighten", type: "range", min: -45, max: 45, step: 0.1, value: before?.straighten ?? 0, oninput: () => draw() });
  const shown = h("span", { "aria-hidden": "true" });
  const shapes = [["", t("compose_free")], ["photo", t("compose_as_photo")], ...RATIOS.map((name) => [name, name])];
  const shape = h("select", { id: "crop-shape", onchange: () => fit() }, shapes.map(([value, name]) => h("option", { value }, name)));

  const ratio = () => {
    if (!RATIOS.includes(shape.value)) return shape.value ? 1 : 0;
    const [[wide, high], [width, height]] = [shape.value.split(":"), frameOf(image, rotate)];
    return (wide * height) / (high * width);
  };
  const place = (next) => {
    crop = next;
    for (const [name, share] of Object.entries(crop)) stage.style.setProperty(`--${name}`, `${100 * share}%`);
  };
  const fit = () => {
    if (!ratio()) return;
    const [width, height] = [Math.min(1, ratio()), Math.min(1, 1 / ratio())];
    place({ x: (1 - width) / 2, y: (1 - height) / 2, width, height });
  };
  const draw = () => {
    paint(canvas, image, { rotate, straighten: angle.valueAsNumber });
    stage.style.setProperty("--shape", canvas.width / canvas.height);
    shown.textContent = `${degrees.format(angle.valueAsNumber)}°`;
  };
  const change = (from, target, by) => {
    const edges = HANDLES[target.dataset.handle];
    place(edges ? resized(from, edges, by, ratio()) : moved(from, by));
  };
  const drag = ({ target, pointerId, clientX, clientY }) => {
    const [from, { width, height }] = [crop, canvas.getBoundingClientRect()];
    target.setPointerCapture(pointerId);
    target.onpointermove = (event) => change(from, target, [(event.clientX - clientX) / width, (event.clientY - clientY) / height]);
    target.onlostpointercapture = () => (target.onpointermove = null);
  };
  const press = (event) => {
    if (!ARROWS[event.key]) return;
    event.preventDefault();
    change(crop, event.target, ARROWS[event.key].map((step) => step * (event.shiftKey ? 10 : 1)));
    said.textContent = t("compose_crop_is", Object.fromEntries(Object.entries(crop).map(([name, share]) => [name, Math.round(100 * share)])));
  };
  const turn = () => {
    rotate = (rotate + 90) % 360;
    place({ x: Math.max(0, 1 - crop.y - crop.height), y: crop.x, width: crop.height, height: crop.width });
    fit();
    draw();
  };
  const reset = () => {
    [rotate, angle.value, shape.value] = [0, 0, ""];
    place(WHOLE);
    draw();
  };

  // Corners can be reached with the keyboard; edges are for pointers.
  const handle = (name) => (name.length > 1 ? h("button", { type: "button", "data-handle": name, "aria-label": t(`compose_corner_${name}`) }) : h("i", { "data-handle": name }));
  const box = h("div", { class: "crop-box", role: "group", tabindex: 0, "aria-label": t("compose_crop_area"), onpointerdown: drag, onkeydown: press }, Object.keys(HANDLES).map(handle));
  const stage = h("div", { class: "cropper" }, h("div", { class: "picture" }, canvas, shade), box);
  const tools = h(
    "div",
    { class: "crop-tools" },
    h("div", { class: "angle" }, h("label", { for: angle.id }, t("compose_straighten"), " ", shown), angle),
    h("div", {}, h("label", { for: shape.id }, t("compose_shape")), shape),
    h("button", { type: "button", class: "button quiet", onclick: turn }, t("compose_rotate")),
    h("button", { type: "button", class: "button quiet", onclick: reset }, t("compose_reset")),
  );
  place(crop);
  draw();
  const read = () => ({ rotate, straighten: angle.valueAsNumber, crop });
  return ask({ title: t("compose_crop"), detail: !warning && t("compose_crop_hint"), confirm: t("save"), fields: [warning, stage, tools, said], read });
}
