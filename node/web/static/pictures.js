// What a page contains for a photo or video before it is loaded, like node/features/posts/pictures.py and videos.py. A test compares the
// two.

import { h, svg } from "./dom.js";

const EDGES = { small: 320, medium: 640, large: 1080, xlarge: 2048, xxlarge: 4096 };
const EXISTING = /\/media\/[0-9a-f]{64}\./; // the URL of a file, not of one that is made on request
const TALLEST = 1.25;
const DIGITS = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz#$%*+,-.:;=?@[]^_{|}~";
const COLUMN_SIZES = "(min-width: 60rem) 48rem, (min-width: 40rem) 37.5rem, 100vw";
const RATIO_PERCENT_MIN = 40;
const RATIO_PERCENT_MAX = 600;
const ROW_REM = 15;
const ROW_VW = 33;

/** The name of the text that counts the photos and videos of a post, of which so many are videos. */
export const albumText = (videos, count) => (videos ? (videos === count ? "films" : "mixed") : "photos");

/** Round like Python: halves to the nearest even number. */
function rounded(value) {
  const below = Math.floor(value);
  const rest = value - below;
  return rest > 0.5 || (rest === 0.5 && below % 2 === 1) ? below + 1 : below;
}

function srcset(medium, form) {
  const longest = Math.max(medium.width, medium.height, 1);
  const places = new Map();
  for (const [name, edge] of Object.entries(EDGES)) {
    const width = edge >= longest ? medium.width : Math.max(1, rounded((medium.width * edge) / longest));
    if (medium.urls[name] && !places.has(width)) places.set(width, `${medium.urls[name][form]} ${width}w`);
  }
  return [...places.values()].join(", ");
}

function number(text) {
  let value = 0;
  for (const letter of text) value = value * 83 + DIGITS.indexOf(letter);
  return value;
}

const toLinear = (value) => (value / 255 <= 0.04045 ? value / 255 / 12.92 : ((value / 255 + 0.055) / 1.055) ** 2.4);
const signedSquare = (value) => Math.sign(value) * value * value;

function toByte(linear) {
  const value = Math.max(0, Math.min(1, linear));
  return Math.trunc((value <= 0.0031308 ? value * 12.92 : 1.055 * value ** (1 / 2.4) - 0.055) * 255 + 0.5);
}

/** The colours of a BlurHash (blurha.sh) as rows of squares; none if it is malformed. */
function squares(hash, columns, rows) {
  if (!hash || hash.length < 6) return [];
  const size = number(hash[0]);
  const across = (size % 9) + 1;
  const down = Math.floor(size / 9) + 1;
  if (hash.length !== 4 + 2 * across * down) return [];
  const most = (number(hash[1]) + 1) / 166;
  const mean = number(hash.slice(2, 6));
  const waves = [[toLinear(mean >> 16), toLinear((mean >> 8) & 255), toLinear(mean & 255)]];
  for (let at = 1; at < across * down; at += 1) {
    const value = number(hash.slice(4 + at * 2, 6 + at * 2));
    waves.push([Math.floor(value / 361), Math.floor(value / 19) % 19, value % 19].map((part) => signedSquare((part - 9) / 9) * most));
  }
  const found = [];
  for (let y = 0; y < rows; y += 1) {
    for (let x = 0; x < columns; x += 1) {
      const sum = [0, 0, 0];
      waves.forEach((wave, at) => {
        const weight = Math.cos((Math.PI * x * (at % across)) / columns) * Math.cos((Math.PI * y * Math.floor(at / across)) / rows);
        wave.forEach((part, channel) => (sum[channel] += part * weight));
      });
      found.push([x, y, `#${sum.map((part) => (toByte(part) >> 4).toString(16)).join("")}`]);
    }
  }
  return found;
}

function placeholder(medium) {
  const wide = medium.width >= medium.height;
  const colours = squares(medium.placeholder, wide ? 4 : 3, wide ? 3 : 4);
  if (!colours.length) return null;
  return svg(
    "svg",
    { class: "blur", viewBox: wide ? "0 0 4 3" : "0 0 3 4", preserveAspectRatio: "none", "aria-hidden": "true" },
    colours.map(([x, y, fill]) => svg("rect", { x, y, width: "1.1", height: "1.1", fill })),
  );
}

/** The formats that browsers should prefer to JPEG. AVIF files are made on request, and named only when they exist. */
function sources(medium, sizes) {
  const hasAvif = ["small", "medium", "large"].every((name) => EXISTING.test(medium.urls[name].avif));
  return (hasAvif ? ["avif", "webp"] : ["webp"]).map((form) => h("source", { type: `image/${form}`, srcset: srcset(medium, form), sizes }));
}

function picture(medium, { src, sizes, alt }) {
  if (!medium.urls) return null;
  return h(
    "picture",
    {},
    ...sources(medium, sizes),
    h("img", {
      src, srcset: srcset(medium, "jpeg"), sizes, width: medium.width, height: medium.height, alt, loading: "lazy", decoding: "async",
    }),
  );
}

/** The focal point, in steps for which the style sheet has rules. */
function point(medium) {
  if (!medium?.focus) return {};
  const [x, y] = [medium.focus.x, medium.focus.y].map((part) => Math.floor((part + 5) / 10) * 10);
  return { "data-x": x, "data-y": y };
}

/** A length or a time in a video, such as 1:05. */
export function lengthText(seconds) {
  const whole = Math.floor(seconds);
  const [hours, minutes, rest] = [Math.floor(whole / 3600), Math.floor(whole / 60) % 60, String(whole % 60).padStart(2, "0")];
  return hours ? `${hours}:${String(minutes).padStart(2, "0")}:${rest}` : `${minutes}:${rest}`;
}

/** The player of a medium with a `video`. */
export function playerView({ id, video }) {
  import("./video_player.js"); // pages without videos do not load it
  return h("video-player", { class: "film", "data-medium": id, "data-video": JSON.stringify(video) });
}

/** A photo in a post, or a video above its poster; `unsaid` is used if it has no alt text. */
export function shot(medium, unsaid) {
  const tall = medium.height > TALLEST * medium.width;
  return h(
    "div",
    { class: tall ? "shot tall" : "shot", ...point(medium) },
    placeholder(medium),
    picture(medium, { src: medium.urls?.medium.jpeg, sizes: COLUMN_SIZES, alt: medium.alt || unsaid }),
    medium.video ? playerView(medium) : null,
  );
}

function ratioPercent(medium) {
  return medium?.height ? Math.min(RATIO_PERCENT_MAX, Math.max(RATIO_PERCENT_MIN, rounded((100 * medium.width) / medium.height))) : 100;
}

export const ratio = (medium) => (ratioPercent(medium) / 100).toFixed(2);

function tileSizes(medium) {
  const [rem, vw] = [ROW_REM, ROW_VW].map((height) => Math.floor((height * ratioPercent(medium)) / 100));
  return `auto, (min-width: 60rem) ${rem}rem, ${Math.min(vw, 100)}vw`;
}

/** A photo in a grid. */
export function tilePicture(medium) {
  return [placeholder(medium), picture(medium, { src: medium.urls?.small.jpeg, sizes: tileSizes(medium), alt: "" })];
}
