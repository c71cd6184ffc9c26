// @ts-check
// Lists the files of dropped folders, and selects those that are worth sending.

import { livePhotoClips } from "./live_photos.js";
import { isVideo, look, typeOf } from "./photo_types.js";

/**
 * A chosen file. `path` begins with the chosen folder, if there is one. `raw` is sent if the file is refused.
 * @typedef {{ file: File, path: string, raw?: File }} Chosen
 */

export const ENTRIES_MAX = 30000; // files and folders at once: a full album with raw files and sidecars, but no whole disk
const RAW = /\.(3fr|arw|cr[23w]|dng|erf|gpr|iiq|mef|mos|mrw|nef|nrw|orf|ori|pef|raf|raw|rw[2l]|sr[2fw]|x3f)$/i;
const JPEG = /\.jpe?g$/i;
const HEIC = /\.(hei[cf]|hif)$/i;
const OTHER_MEDIA = /\.(avif|gif|jxl|png|tiff?|webp|3gp|avi|flv|m2?ts|m4v|mkv|mov|mp4|mpe?g|webm|wmv)$/i;
const FORMAT_FOLDER = /(?<=^|\/)(raws?|jpe?gs?)\/(?=[^/]*$)/; // some people keep the two files of a photo apart

const byName = new Intl.Collator("en", { numeric: true }).compare;
/** @param {Chosen} chosen */
const stemOf = ({ path }) => path.normalize().toLowerCase().replace(FORMAT_FOLDER, "").replace(/\.[^./]*$/, "");

/**
 * Return the files in and below these entries, and the paths that cannot be read; null if there are too many.
 * @param {(FileSystemEntry | File)[]} dropped
 * @param {RegExp} ignored names of files and folders
 */
export async function listFiles(dropped, ignored) {
  const entries = [...dropped];
  /** @type {{ files: Chosen[], unreadable: string[] }} */
  const listing = { files: [], unreadable: [] };
  for (const entry of entries) {
    if (entries.length > ENTRIES_MAX) return null;
    const path = entry instanceof File ? entry.webkitRelativePath || entry.name : entry.fullPath.slice(1);
    try {
      if (entry instanceof File) listing.files.push({ file: entry, path });
      else if (entry.isFile) {
        const file = await new Promise((resolve, reject) => /** @type {FileSystemFileEntry} */ (entry).file(resolve, reject));
        listing.files.push({ file, path });
      } else if (entries.length === 1 || !ignored.test(entry.name)) {
        const reader = /** @type {FileSystemDirectoryEntry} */ (entry).createReader();
        // Chromium returns 100 entries at a time.
        for (let before = 0; before < entries.length && entries.length <= ENTRIES_MAX; ) {
          before = entries.length;
          for (const inner of await new Promise((resolve, reject) => reader.readEntries(resolve, reject))) entries.push(inner);
        }
      }
    } catch {
      if (!ignored.test(entry.name)) listing.unreadable.push(path);
    }
  }
  // Folders list their files in any order.
  if (listing.files.some(({ path }) => path.includes("/"))) listing.files.sort((a, b) => byName(a.path, b.path));
  return listing;
}

/**
 * Whether a file is sent. The server explains what is wrong with one that was chosen by hand, or is named like a photo.
 * @param {Chosen} chosen
 * @param {RegExp} ignored
 */
async function isCandidate({ file, path }, ignored) {
  if ([file.name, ...path.split("/").slice(1)].some((name) => ignored.test(name))) return false;
  if (!path.includes("/") || [RAW, JPEG, HEIC, OTHER_MEDIA].some((kind) => kind.test(path))) return true;
  await look(file);
  return Boolean(typeOf(file)) || (isVideo(file) && !file.type.startsWith("audio/"));
}

/**
 * Return the files to send, and the numbers of the others by their reason.
 * @param {Chosen[]} files
 * @param {RegExp} ignored
 */
export async function selectFiles(files, ignored) {
  const candidates = [];
  for (const chosen of files) if (await isCandidate(chosen, ignored)) candidates.push(chosen);
  const stills = candidates.filter(({ path }) => JPEG.test(path) || HEIC.test(path));
  const photos = new Map(stills.map((photo) => [stemOf(photo), photo]));
  const clips = await livePhotoClips(candidates, photos, stemOf);
  const skipped = { other: files.length - candidates.length, raw: 0, live: 0 };
  const selected = [];
  for (const chosen of candidates) {
    const photo = photos.get(stemOf(chosen));
    if (photo && RAW.test(chosen.path)) {
      photo.raw = chosen.file;
      skipped.raw += 1;
    } else if (clips.has(chosen)) skipped.live += 1;
    else selected.push(chosen);
  }
  return { selected, skipped };
}
