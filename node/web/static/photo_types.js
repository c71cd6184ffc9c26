// Detects photos by their first bytes, like node/images/probe.py, because file names and types are often wrong. Also resizes
// photos that are too large for the server.

import { Unreachable } from "./api.js";
import { Told } from "./problems.js";
import { t } from "./words.js";

const MIB = 1024 * 1024;
const PIXELS_MAX = { "image/jpeg": 200e6 }; // as many as the server reads
const OTHER_PIXELS_MAX = 100e6;
const HEAD_BYTES = 256;

const BRANDS = { avif: "image/avif", avis: "image/avif" };
for (const brand of ["heic", "heix", "heim", "heis", "hevc", "hevx", "hevm", "hevs"]) BRANDS[brand] = "image/heic";
const CODECS = { av01: "image/avif", hvc1: "image/heic" };
const OLD_QUICKTIME = ["moov", "mdat", "wide", "free", "skip", "pnot"]; // files without a type begin with one of these boxes
const CONTAINERS = ["mif1", "msf1", "mif2", "miaf"];
// The server tells the kinds of raw files apart.
const TIFF_OR_RAW = ["II*\0", "MM\0*", "II+\0", "MM\0+", "FUJIFILMCCD-RAW", "IIRO", "IIRS", "MMOR", "IIU\0"];

// Files that people select by mistake, with the keys of their names.
const OTHERS = [
  ["%PDF-", "kind_pdf"],
  ["\x1aE\xdf\xa3", "kind_film"],
  ["\0\0\x01\xba", "kind_film"], // MPEG
  ["0&\xb2u\x8ef\xcf\x11", "kind_film"], // WMV
  ["FLV\x01", "kind_film"],
  ["PK\x03\x04", "kind_archive"],
];

const known = new WeakMap(); // file → { type, word }

function kindOf(head) {
  const starts = (text, at = 0) => head.startsWith(text, at);
  if (starts("\xff\xd8\xff")) return { type: "image/jpeg" };
  if (starts("\x89PNG\r\n\x1a\n")) return { type: "image/png" };
  if (starts("GIF87a") || starts("GIF89a")) return { type: "image/gif" };
  if (starts("\xff\x0a") || starts("\0\0\0\x0cJXL ")) return { type: "image/jxl" };
  if (TIFF_OR_RAW.some((start) => starts(start)) || starts("ftypcrx ", 4)) return { type: "image/tiff" };
  if (starts("RIFF") && starts("WEBP", 8)) return { type: "image/webp" };
  if ((starts("RIFF") && starts("AVI ", 8)) || OLD_QUICKTIME.some((box) => starts(box, 4))) return { type: "", word: "kind_film" };
  const isTransportStream = (starts("G") && starts("G", 188)) || (starts("G", 4) && starts("G", 196));
  if (isTransportStream && head.includes("\0") && !starts("ftyp", 4)) return { type: "", word: "kind_film" };
  if (starts("ftyp", 4)) {
    const size = [0, 1, 2, 3].reduce((sum, at) => sum * 256 + head.charCodeAt(at), 0);
    const brands = [head.slice(8, 12)];
    for (let at = 16; at + 4 <= Math.min(size, head.length); at += 4) brands.push(head.slice(at, at + 4));
    const named = brands.find((brand) => BRANDS[brand]);
    if (named) return { type: BRANDS[named] };
    const codec = brands.some((brand) => CONTAINERS.includes(brand)) && Object.keys(CODECS).find((name) => head.includes(name));
    return codec ? { type: CODECS[codec] } : { type: "", word: "kind_film" };
  }
  return { type: "", word: OTHERS.find(([start]) => starts(start))?.[1] ?? "" };
}

/** Detect the type of a file, for `typeOf`. An unreadable file has none. */
export async function look(file) {
  const head = await file.slice(0, HEAD_BYTES).arrayBuffer().catch(() => new ArrayBuffer(0));
  known.set(file, kindOf(String.fromCharCode(...new Uint8Array(head))));
}

/** The content type for the API; "" if the file is not supported. The server decides about unknown types. */
export function typeOf(file) {
  const { type = "", word = "" } = known.get(file) ?? {};
  return type || (!word && file.type.startsWith("image/") ? file.type : "");
}

/** Whether the file is a video, which some servers accept. */
export const isVideo = (file) => known.get(file)?.word === "kind_film";

/** Explain why a file is not supported, where only photos are, or videos too. */
export function notTaken(file, takesVideos = false) {
  const { name, size } = file;
  if (!size) return t("file_empty", { name });
  const word = known.get(file)?.word;
  if (word) return t(takesVideos ? "not_a_medium_but" : "not_a_picture_but", { name, kind: t(word) });
  return t(takesVideos ? "not_a_medium" : "not_a_picture", { name });
}

export const tooLarge = (name, bytes) => new Told(t("too_large", { name, size: Math.floor(bytes / MIB) }));

/** The number of pixels; 0 if this browser cannot read the photo. */
function pixelsOf(file) {
  const image = new Image();
  image.src = URL.createObjectURL(file);
  return new Promise((resolve) => {
    image.onload = image.onerror = () => {
      URL.revokeObjectURL(image.src);
      resolve(image.naturalWidth * image.naturalHeight);
    };
  });
}

/**
 * The file, or a smaller version if it has more than `bytes` or too many pixels. Throws Told if it cannot be resized.
 */
export async function fitting(file, bytes) {
  if (file.size <= bytes && (await pixelsOf(file)) <= (PIXELS_MAX[typeOf(file)] ?? OTHER_PIXELS_MAX)) return file;
  const { smaller } = await import("./smaller.js").catch((error) => {
    throw new Unreachable(error.message);
  });
  const made = await smaller(file, bytes);
  if (!made) throw tooLarge(file.name, bytes);
  return made;
}
