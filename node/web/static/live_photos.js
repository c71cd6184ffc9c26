// @ts-check
// Finds the clips of Live Photos and motion photos. A name alone is not enough: each export has its own names for clips, and
// people and cameras also put a photo next to an ordinary video.

/** @typedef {import("./upload_files.js").Chosen} Chosen */

const CLIP_BYTES_MAX = 15e6;
const CLIP_SECONDS_MAX = 4; // most have three
const MARKED_SECONDS_MAX = 10; // an iPhone lengthens the clips of photos that are taken in quick succession
const BOXES_MAX = 32; // before the one that is needed
const INDEX_BYTES_MAX = 1e6;
const PHOTO_HEAD_BYTES = 128 * 1024; // has its EXIF and XMP
const CLIP = /\.(mov|mp4|mp|mv)$/i;
const PIXEL_CLIP = /\.m[pv]$/i; // PXL_1.MP belongs to PXL_1.MP.jpg
const HEIC = /\.(hei[cf]|hif)$/i;
const CLIP_SUFFIX = /^[-_. ]+\(?(hevc|hei[cf]|jpe?g|live([-_ ]?(photo|video))?|motion|mp)\)?$/;
const COPY_NUMBER = / ?\(\d+\)$/; // exports put it last: IMG_1_HEVC(1).MOV belongs to IMG_1(1).HEIC
const APPLE_NAME = /(^|\/)img_(?=\d[^/]*$)/; // the edited version of IMG_1 is IMG_E1
const APPLE_MARK = "com.apple.quicktime.content.identifier";
const MOTION_MARK = /MotionPhoto|MicroVideo/;
const IDENTIFIER = /[\dA-F]{8}(?:-[\dA-F]{4}){3}-[\dA-F]{12}/gi; // Apple writes the same one into both files

/**
 * Return a part of a file; it is empty if the file cannot be read.
 * @param {Blob} blob
 * @param {number} start
 * @param {number} end
 */
const bytesOf = async (blob, start, end) => new DataView(await blob.slice(start, end).arrayBuffer().catch(() => new ArrayBuffer(0)));
/** @param {DataView} bytes */
const textOf = (bytes) => new TextDecoder("latin1").decode(bytes);
/** @param {Chosen} photo */
const headOf = async ({ file }) => textOf(await bytesOf(file, 0, PHOTO_HEAD_BYTES));

/**
 * Return the content of a box of an MP4 or QuickTime file; it is empty if there is none.
 * @param {Blob} parent
 * @param {string} type
 */
async function boxOf(parent, type) {
  for (let at = 0, count = 0; count < BOXES_MAX; count += 1) {
    const head = await bytesOf(parent, at, at + 16);
    if (head.byteLength < 16) break;
    const isLarge = head.getUint32(0) === 1;
    const size = isLarge ? Number(head.getBigUint64(8)) : head.getUint32(0) || parent.size - at;
    if (textOf(head).slice(4, 8) === type) return parent.slice(at + (isLarge ? 16 : 8), at + size);
    at += size;
  }
  return new Blob();
}

/**
 * Return how long a video is, and Apple's identifiers if it has the mark of a Live Photo. A file without an index has nothing
 * to play. The index of a fragmented one does not have its length.
 * @param {File} file
 */
async function inspect(file) {
  const index = await boxOf(file, "moov");
  const header = await bytesOf(await boxOf(index, "mvhd"), 0, 32);
  if (header.byteLength < 32) return { seconds: 0, identifiers: null };
  const seconds = header.getUint8(0) ? Number(header.getBigUint64(24)) / header.getUint32(20) : header.getUint32(16) / header.getUint32(12);
  const text = textOf(await bytesOf(index, 0, INDEX_BYTES_MAX));
  const isFragmented = (await boxOf(index, "mvex")).size > 0;
  return { seconds: isFragmented ? Infinity : seconds, identifiers: text.includes(APPLE_MARK) ? (text.match(IDENTIFIER) ?? []) : null };
}

/**
 * Return the photo with the longest name that begins the clip's, and the rest of the clip's name.
 * @param {string} stem
 * @param {Map<string, Chosen>} photos
 */
function namesake(stem, photos) {
  const photoOf = (/** @type {string} */ name) => photos.get(name) ?? photos.get(name.replace(APPLE_NAME, "$&e"));
  const number = stem.match(COPY_NUMBER)?.[0] ?? "";
  for (let end = stem.length; end > stem.lastIndexOf("/") + 1; end -= 1) {
    if (!/^[-_. (]?$/.test(stem.charAt(end))) continue;
    const copy = number && photoOf(stem.slice(0, end) + number);
    if (copy) return { photo: copy, suffix: stem.slice(end, -number.length) };
    const photo = photoOf(stem.slice(0, end));
    if (photo) return { photo, suffix: stem.slice(end) };
  }
  return null;
}

/**
 * Whether a short video without Apple's mark belongs to the photo that it is named after.
 * @param {{ photo: Chosen, suffix: string }} named
 */
async function isUnmarkedClip({ photo, suffix }) {
  if (suffix && !/^\(\d+\)$/.test(suffix)) return CLIP_SUFFIX.test(suffix);
  return (!suffix && HEIC.test(photo.path)) || /(^|\/)MVIMG_[^/]*$/i.test(photo.path) || MOTION_MARK.test(await headOf(photo));
}

/** @param {Iterable<Chosen>} photos */
async function identifiersOf(photos) {
  const identifiers = new Set();
  for (const photo of photos) for (const identifier of (await headOf(photo)).match(IDENTIFIER)?.slice(0, 16) ?? []) identifiers.add(identifier);
  return identifiers;
}

/**
 * Return the files that are the clip of one of the photos.
 * @param {Chosen[]} files
 * @param {Map<string, Chosen>} photos by their stems
 * @param {(chosen: Chosen) => string} stemOf the path in lower case, without its extension
 */
export async function livePhotoClips(files, photos, stemOf) {
  /** @type {Set<Chosen>} */
  const clips = new Set();
  /** @type {Set<string> | undefined} */
  let ofPhotos; // only read if a clip was renamed
  for (const chosen of files) {
    if (!photos.size || !CLIP.test(chosen.path) || chosen.file.size > CLIP_BYTES_MAX) continue;
    const { seconds, identifiers } = await inspect(chosen.file);
    const extension = chosen.path.match(PIXEL_CLIP)?.[0].toLowerCase() ?? "";
    const named = namesake(stemOf(chosen) + extension, photos);
    if (!(seconds <= (identifiers || extension ? MARKED_SECONDS_MAX : CLIP_SECONDS_MAX))) continue;
    if (named && (identifiers || extension || (await isUnmarkedClip(named)))) clips.add(chosen);
    else if (identifiers) {
      const known = (ofPhotos ??= await identifiersOf(photos.values()));
      if (identifiers.some((identifier) => known.has(identifier))) clips.add(chosen);
    }
  }
  return clips;
}
