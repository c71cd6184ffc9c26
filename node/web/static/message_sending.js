// @ts-check
// Sends a message so that it arrives once, also if it was changed after a lost response.

import { call } from "./api.js";

/**
 * Resolves with the message. If an earlier attempt has arrived, that one gets the text, or else is replaced.
 * @param {import("./form_keeper.js").Keeper} keeper
 * @param {string} path
 * @param {{ text: string, media_ids?: string[] }} body
 * @param {(isReplaced: boolean) => Promise<string[]>} [upload] returns the photos; those of a replaced message are gone
 */
export async function sendMessage(keeper, path, body, upload = async () => []) {
  const earlier = await keeper.settle();
  if (earlier && !earlier.isChanged) return earlier.result;
  let photos = await upload(false);
  if (earlier) {
    const address = `/v1/conversations/${earlier.result.conversation_id}/messages/${earlier.result.id}`;
    const keepsPhotos = keeper.missing.length && !photos.length; // after a reload
    try {
      if (keepsPhotos || photos.join() === (earlier.body.media_ids ?? []).join()) {
        const edited = await keeper.correct(call("PATCH", address, /** @type {any} */ ({ body: { text: body.text } })));
        if (edited) return edited;
      }
    } catch (/** @type {any} */ error) {
      if (error.code !== "invalid_field" || keepsPhotos) throw error; // Other servers take no changes.
    }
    await keeper.correct(call("DELETE", address));
    keeper.drop();
    photos = await upload(true);
  }
  return keeper.send(path, photos.length ? { ...body, media_ids: photos } : body);
}
