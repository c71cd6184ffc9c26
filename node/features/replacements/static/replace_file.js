// @ts-check
// Lets the author crop a new file before it replaces a cropped photo. The form then sends the edit with the file.

import { announce } from "./announce.js";
import { chooseEdit, loaded } from "./crop.js";
import { t } from "./words.js";

const [file, edit, whole] = ["photo", "edit", "whole"].map((id) => /** @type {HTMLInputElement} */ (document.getElementById(id)));
const button = /** @type {HTMLButtonElement} */ (document.getElementById("crop"));

async function crop() {
  if (!file.reportValidity() || !file.files) return;
  const source = URL.createObjectURL(file.files[0]);
  const image = await loaded(source).catch(() => announce(t("compose_crop_impossible"), { wrong: true }));
  const chosen = image && (await chooseEdit(image, null, undefined));
  URL.revokeObjectURL(source);
  if (!chosen) return;
  [edit.value, whole.checked] = [JSON.stringify(chosen), false];
  file.form?.requestSubmit();
}

button.addEventListener("click", crop);
file.addEventListener("change", () => (edit.value = ""));
