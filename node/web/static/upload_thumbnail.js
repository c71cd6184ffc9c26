// @ts-check
// Shows a chosen file. Of a queue, only the running uploads have a thumbnail, which bounds the memory.

import { h, icon } from "./dom.js";

const PHOTO_BYTES_MAX = 50e6;
const PIXELS_MAX = 65e6; // a browser may need four bytes for each

/**
 * Add a thumbnail to a list, and return the function that removes it. A file that the browser cannot show keeps an icon.
 * @param {Element} list
 * @param {File} file
 */
export function showThumbnail(list, file) {
  const isVideo = file.type.startsWith("video/");
  const sign = icon(isVideo ? "play" : "camera");
  const item = h("li", {}, sign, h("small", { dir: "auto" }, file.name));
  const url = URL.createObjectURL(file);
  const picture = isVideo
    ? h("video", { preload: "metadata", playsinline: true, onloadeddata: () => sign.replaceWith(picture) })
    : h("img", { alt: "", decoding: "async", onload: () => picture.naturalWidth * picture.naturalHeight <= PIXELS_MAX && sign.replaceWith(picture) });
  if (file.size && (isVideo || file.size <= PHOTO_BYTES_MAX)) picture.src = url;
  list.append(item);
  return () => {
    item.remove();
    picture.removeAttribute("src");
    picture.load?.(); // releases a video's decoder
    URL.revokeObjectURL(url);
  };
}
