// Lets an author choose the point of a photo that thumbnails and other crops must show.

import { ask } from "./announce.js";
import { call } from "./api.js";
import { h } from "./dom.js";
import { language, t } from "./words.js";

const STEPS = { ArrowLeft: [-5, 0], ArrowRight: [5, 0], ArrowUp: [0, -5], ArrowDown: [0, 5] };
const percent = new Intl.NumberFormat(language, { style: "percent" });
const within = (value) => Math.max(0, Math.min(100, Math.round(value)));

/** Save the focal point of a processed photo. */
export const saveFocus = (medium, focus) => call("PATCH", `/v1/media/${medium}`, { body: { focus } });

/** Show a photo in a dialog. `image` has the attributes of its element. Resolves with the new point, or with null. */
export async function chooseFocus(image, focus) {
  let { x, y } = focus ?? { x: 50, y: 50 };
  const mark = h("i", { class: "mark" });
  const show = () => {
    [mark.style.left, mark.style.top] = [`${x}%`, `${y}%`];
    area.setAttribute("aria-valuenow", x);
    area.setAttribute("aria-valuetext", `${percent.format(x / 100)}, ${percent.format(y / 100)}`);
  };
  const set = (event) => {
    const { left, top, width, height } = photo.getBoundingClientRect();
    [x, y] = [within((100 * (event.clientX - left)) / width), within((100 * (event.clientY - top)) / height)];
    show();
  };
  const photo = h("img", { ...image, draggable: "false" });
  const area = h(
    "div",
    {
      class: "focus", tabindex: 0, role: "slider", "aria-label": t("focus"),
      onpointerdown: (event) => {
        area.setPointerCapture(event.pointerId);
        set(event);
      },
      onpointermove: (event) => event.buttons && set(event),
      onkeydown: (event) => {
        const step = STEPS[event.key];
        if (!step) return;
        event.preventDefault();
        [x, y] = [within(x + step[0]), within(y + step[1])];
        show();
      },
    },
    photo,
    mark,
  );
  show();
  return ask({
    title: t("focus"),
    detail: t("focus_hint"),
    confirm: t("save"),
    fields: [area],
    read: () => ({ x, y }),
  });
}
