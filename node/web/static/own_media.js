// Waits until the server has processed an uploaded photo or video. Only then can it have captions or a focal point.

import { call, pause } from "./api.js";

const READY_MS = 120000;
const LOOK_MS = 500;

/** The medium once it is processed, or as it is if that takes too long. */
export async function processed(medium, signal) {
  const until = Date.now() + READY_MS;
  for (;;) {
    const found = await call("GET", `/v1/media/${medium}`, { signal });
    if (found.state !== "stored" || Date.now() > until) return found;
    await pause(LOOK_MS);
  }
}

/** Whether the medium can be changed. If it has failed, it cannot, and its post will say so. */
export const isProcessed = async (medium, signal) => (await processed(medium, signal)).state !== "failed";
