// Uploads a large file with tus 1.0 (docs/developers/api.md), and continues after every interruption: a lost network, a sleeping device,
// a restarted server. The address of the upload is stored on the device until there is a post with the file, so that an upload
// continues after a reload when the same file is selected again. If the server stays away, it continues at another address of the site in the same way.

import { ROOT, STORED } from "./addresses.js";
import { ENDED, Refused, UPGRADE, Unreachable, call, calm, transferSigned } from "./api.js";
import { recall, retain } from "./device.js";
import { me } from "./dom.js";

const PATH = "/v1/uploads";
const TUS = { "Tus-Resumable": "1.0.0" };
const REQUEST_BYTES = 64 * 1024 * 1024; // some proxies limit the size of requests
const RETRY_MS = 500; // before the first retry; doubles with each
const RETRY_MS_MAX = 15000;
const BUSY = [408, 409, 423, 429]; // worth a retry, like errors of the server
const GONE = [404, 410];
const FULL = 507; // a retry has to wait until the operator has made room
const LATER = [401, 403, FULL]; // an upload can continue after these errors
const UNKNOWN = [404, 405]; // responses of a node that has no resumable uploads yet
const SPEED_MS = 5000; // over which the speed is measured
const ELSEWHERE_AFTER = 4; // failures in a row
const NAME_KEPT = 40; // characters: links contain it

const base64 = (text) => btoa(String.fromCharCode(...new TextEncoder().encode(text)));
const isTemporary = (error) => error instanceof Unreachable || (error.status >= 500 && error.status !== FULL) || BUSY.includes(error.status);
const offsetIn = (answer) => Number(answer.getResponseHeader("Upload-Offset"));

/** Identifies a file, also on another device. */
const markOf = (file) => `${file.name.slice(-NAME_KEPT)} ${file.size} ${file.lastModified}`;
/** The name under which the address of a file's upload is stored. It ends with the user, as device.js requires. */
const nameOf = (mark) => `${STORED}upload-${mark}-${me.id}`;

/** Links to this page at other addresses of the site, which continue the upload at `path`. */
function linksTo(urls, path, file) {
  const query = new URLSearchParams({ upload: path.slice(PATH.length + 1), file: markOf(file) });
  return urls.map((url) => `${url}/new?${query}`);
}

/** Such a link has led here: store the address of the upload, which continues when its file is selected. */
function adopt() {
  const query = new URLSearchParams(location.search);
  const [upload, mark] = [query.get("upload"), query.get("file")];
  if (!mark || !/^\d+$/.test(upload)) return;
  retain(localStorage, nameOf(mark), `${PATH}/${upload}`);
  history.replaceState(history.state, "", location.pathname);
}

adopt();

const finished = new Set(); // what this page has uploaded: the same file may be selected twice, for two photos

/** Forget the uploads of these media: a post has them, or they cannot be used. */
export function forgetUploads(media) {
  const paths = media.map((id) => `${PATH}/${id}`);
  for (const name of Object.keys(localStorage)) {
    const isUpload = name.startsWith(`${STORED}upload-`) && name.endsWith(`-${me.id}`);
    if (isUpload && paths.includes(recall(localStorage, name))) localStorage.removeItem(name);
  }
}

/** Measures the speed of the last seconds, in bytes per second. */
class Speed {
  constructor() {
    this.seen = []; // times and positions
  }

  at(position) {
    const now = performance.now();
    this.seen.push([now, position]);
    while (this.seen.length > 2 && now - this.seen[0][0] > SPEED_MS) this.seen.shift();
    const [then, before] = this.seen[0];
    return now > then ? Math.max(0, ((position - before) * 1000) / (now - then)) : 0;
  }
}

async function begin(file, alt, signal) {
  const metadata = [["filename", file.name], ["filetype", file.type], ["alt", alt]].filter(([, value]) => value);
  const headers = {
    ...TUS,
    "Upload-Length": String(file.size),
    "Upload-Metadata": metadata.map(([name, value]) => `${name} ${base64(value)}`).join(","),
  };
  const answer = await transferSigned("POST", PATH, null, { headers, signal });
  return answer.getResponseHeader("Location").slice(ROOT.length);
}

/** Resumable uploads work only after all nodes have been upgraded. */
export class NotYet extends Refused {
  constructor() {
    super(503, { code: "unavailable", detail: UPGRADE });
  }
}

/**
 * Upload a file, and return the id of its medium. `onprogress` gets the number of stored bytes and the speed, `onwait` is
 * called with true while the server is unreachable, and with links to other addresses if it stays away. Throws Refused,
 * NotYet, or AbortError after `signal`; then a later call continues. Call `forgetUploads` when there is a post with the file.
 */
export async function uploadResumable(file, { alt, signal, onprogress, onwait }) {
  const name = nameOf(markOf(file));
  const others = call("GET", "/v1/site/addresses", { signal }).then(({ urls }) => urls, () => []); // older servers have none
  const speed = new Speed();
  let path = recall(localStorage, name);
  if (finished.has(path)) path = null;
  let offset = path ? null : 0; // null: the server knows it
  for (let failures = 0; ; ) {
    try {
      if (!path) {
        path = await begin(file, alt, signal);
        retain(localStorage, name, path);
      }
      offset ??= offsetIn(await transferSigned("HEAD", path, null, { headers: TUS, signal }));
      onwait(false);
      if (offset >= file.size) break;
      const headers = { ...TUS, "Upload-Offset": String(offset), "Content-Type": "application/offset+octet-stream" };
      const start = offset;
      const report = (sent) => onprogress(start + sent, speed.at(start + sent));
      const part = file.slice(start, start + REQUEST_BYTES);
      offset = offsetIn(await transferSigned("PATCH", path, part, { headers, signal, onprogress: report }));
      failures = 0;
    } catch (error) {
      if (error.name === "AbortError" || ENDED.includes(error.code)) throw error;
      if (error.message.includes(UPGRADE) || (!path && UNKNOWN.includes(error.status))) throw new NotYet();
      const isGone = path && GONE.includes(error.status); // it has expired, or its medium was deleted
      if (!isGone && !isTemporary(error)) {
        if (!LATER.includes(error.status)) localStorage.removeItem(name);
        throw error;
      }
      if (isGone) localStorage.removeItem(name);
      if (isGone) path = null;
      offset = path ? null : 0;
      onwait(!isGone, path && failures >= ELSEWHERE_AFTER ? linksTo(await others, path, file) : []);
      await calm(Math.min(RETRY_MS_MAX, RETRY_MS * 2 ** failures), signal);
      failures += 1;
    }
  }
  finished.add(path);
  return path.slice(path.lastIndexOf("/") + 1);
}
