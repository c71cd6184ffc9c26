// @ts-check
// Offers to keep the folders of a dropped tree as albums, and sends its files to them.

import { attempt, call, transferSigned } from "./api.js";

/** @typedef {import("./upload_files.js").Chosen} Chosen */
/** @typedef {() => Promise<string>} Folder returns the id of its album, which the first call makes */

const PREVIEWED_MAX = 50; // folders of one request

/** @param {Chosen} chosen */
const folderOf = ({ path }) => path.slice(0, Math.max(0, path.lastIndexOf("/")));

/** @type {(path: string, suffix: string) => string[]} */
const namesOf = (path, suffix) => path.split("/").map((name, depth) => (depth ? name : name + suffix));

/**
 * @param {object} body
 * @returns {Folder}
 */
function folder(body) {
  /** @type {Promise<string> | null} */
  let making = null;
  const make = async () => {
    try {
      return (await call("POST", "/v1/folders", /** @type {any} */ ({ body, key: attempt() }))).album_id;
    } catch (error) {
      making = null;
      throw error;
    }
  };
  return () => (making ??= make());
}

/**
 * Return what follows the names of the top folders. Cameras name all cards alike, so an earlier tree may be public by now.
 * @param {string[]} paths
 * @param {string} album
 */
async function freeSuffix(paths, album) {
  for (let number = 1; ; number += 1) {
    const suffix = number > 1 ? ` (${number})` : "";
    let isWider = false;
    for (let at = 0; at < paths.length && !isWider; at += PREVIEWED_MAX) {
      const body = { parent_id: album, paths: paths.slice(at, at + PREVIEWED_MAX).map((path) => namesOf(path, suffix)) };
      const { folders } = await call("POST", "/v1/folders/preview", /** @type {any} */ ({ body, key: attempt() }));
      isWider = folders.flatMap((/** @type {any} */ { parts }) => parts).some((/** @type {any} */ part) => part?.is_wider);
    }
    if (!isWider) return suffix;
  }
}

/**
 * Ask whether files of several folders keep them. Returns the folder of each file that does.
 * @param {HTMLElement | null} offer
 * @param {Chosen[]} files
 * @param {string} album the one that gets the tree, or ""
 */
export async function offerTree(offer, files, album) {
  /** @type {Map<Chosen, Folder>} */
  const folders = new Map();
  if (!offer || new Set(files.map(folderOf)).size < 2) return folders;
  offer.hidden = false;
  const buttons = [...offer.querySelectorAll("button")];
  buttons[0].focus();
  const answer = await new Promise((resolve) => buttons.forEach((button) => (button.onclick = () => resolve(button.value))));
  offer.hidden = true;
  if (!answer) return folders;
  const suffix = await freeSuffix([...new Set(files.map(folderOf))].filter(Boolean), album);
  /** @type {Map<string, { count: number, last: Folder }>} */
  const seen = new Map();
  const most = Number(offer.dataset.most);
  for (const chosen of files.filter(folderOf)) {
    const path = folderOf(chosen);
    const { count = 0, last } = seen.get(path) ?? {};
    const body = { path: namesOf(path, suffix), part: Math.floor(count / most) + 1, parent_id: album, again: true };
    const own = last && count % most ? last : folder(body);
    seen.set(path, { count: count + 1, last: own });
    folders.set(chosen, own);
  }
  return folders;
}

/**
 * Send the form of an upload, and wait until its file is processed. As on the rest of the page, a removed photo returns.
 * @param {Folder} into
 * @param {FormData} form
 * @param {(bytes: number) => void} onprogress
 */
export async function importFile(into, form, onprogress) {
  form.set("again", "true");
  for (;;) {
    const sent = await transferSigned("POST", `/v1/albums/${await into()}/imports`, form, /** @type {any} */ ({ onprogress }));
    const { status, blob } = JSON.parse(sent.responseText);
    if (status !== "processing") return { id: blob };
    const file = form.get("photo");
    if (file instanceof File) form.set("name", file.name);
    form.delete("photo");
    form.set("blob", blob);
  }
}
