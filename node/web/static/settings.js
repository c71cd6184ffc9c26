// The forms of the settings page: profile, password, and deleting the account.

import { href } from "./addresses.js";
import { announce, ask } from "./announce.js";
import { attempt, call, pause, put } from "./api.js";
import { hasUnsentChanges } from "./contest_queue.js";
import { forget } from "./device.js";
import { avatar, component, h, hold, isHeld } from "./dom.js";
import { keeperOf } from "./form_keeper.js";
import { valuesOf } from "./form_values.js";
import { help } from "./keys.js";
import { fitting, look, notTaken, typeOf } from "./photo_types.js";
import { chosenPreferences } from "./post_options.js";
import { Told, outcomeOf, problemText, tellProblem } from "./problems.js";
import { t } from "./words.js";

const LOOK_MS = 400;
const PROCESSING_MS = 60000;


/** Show an error next to its field if there is a place for it, otherwise at the end of the form. */
function tell(form, error) {
  for (const wrong of form.querySelectorAll(".wrong")) tellProblem(wrong, null);
  if (!error) return;
  const beside = form.querySelector(`.wrong[data-code="${error.code}"]`);
  tellProblem(beside ?? form.querySelector(".wrong:not([data-code])"), error);
  if (beside) form.querySelector(`[aria-describedby="${beside.id}"]`).focus();
}

/** Send a form while its button waits, and show errors in the form. */
function submits(form, act) {
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    const button = form.querySelector("button:not([type])");
    if (isHeld(button)) return;
    hold(button, true);
    tell(form, null);
    try {
      const sent = valuesOf(form);
      await act();
      keeperOf(form)?.saved(sent);
    } catch (error) {
      tell(form, outcomeOf(error));
    } finally {
      hold(button, false);
    }
  });
}

class ProfileForm extends HTMLElement {
  connectedCallback() {
    this.form = this.querySelector("form");
    this.face = this.querySelector("#face");
    this.noFace = this.querySelector('[data-act="no-face"]');
    this.face.addEventListener("change", () => this.chosen());
    this.noFace.addEventListener("click", () => this.change(() => this.save({ avatar_media_id: null })));
    submits(this.form, async () => {
      const { display_name: name, bio, website } = this.form.elements;
      const kept = [name.value, bio.value, website.value];
      const texts = { display_name: name.value.trim(), bio: bio.value.trim() };
      // Nodes of earlier versions refuse the field.
      const user = await this.save(website.value === website.defaultValue ? texts : { ...texts, website: website.value });
      [name.defaultValue, bio.defaultValue, website.defaultValue] = kept;
      announce(t(user.texts_in_review ? "text_in_review" : "saved"));
    });
  }

  save(body) {
    return call("PATCH", "/v1/users/me", { body });
  }

  chosen() {
    const [file] = this.face.files;
    this.face.value = "";
    if (!file) return;
    this.change(async () => {
      const done = announce(t("processing"));
      return this.newFace(file).finally(done);
    });
  }

  /** Replace the picture without reloading, so that other fields keep their text. */
  async change(act) {
    if (this.hasAttribute("aria-busy")) return;
    this.setAttribute("aria-busy", "true");
    tell(this.form, null);
    try {
      const user = await act();
      this.querySelector(".avatar").replaceWith(avatar(user, "large"));
      if (!user.avatar_url && document.activeElement === this.noFace) this.face.focus();
      this.noFace.hidden = !user.avatar_url;
      announce(t("saved"));
    } catch (error) {
      tell(this.form, error);
    } finally {
      this.removeAttribute("aria-busy");
    }
  }

  /** Upload a profile picture. It must be processed before it can be used. */
  async newFace(chosen) {
    await look(chosen);
    if (!typeOf(chosen)) throw new Told(notTaken(chosen));
    const file = await fitting(chosen, Number(this.dataset.bytes));
    const body = { content_type: typeOf(file), size: file.size };
    const promise = await call("POST", "/v1/media/upload", { body, key: attempt() });
    await put(promise.upload_url, file, { onprogress: () => {} });
    const until = Date.now() + PROCESSING_MS;
    for (;;) {
      try {
        return await this.save({ avatar_media_id: promise.media_id });
      } catch (error) {
        if (error.code !== "conflict" || Date.now() > until) throw error; // a conflict: it is still being processed
        await pause(LOOK_MS);
      }
    }
  }
}

class PasswordForm extends HTMLElement {
  connectedCallback() {
    const form = this.querySelector("form");
    submits(form, async () => {
      const body = { current: form.elements.current?.value, new: form.elements.new.value };
      if (form.elements.keep_keys.checked) body.keep_keys = true;
      await call("POST", "/v1/users/me/password", { body, key: attempt() });
      form.reset();
      announce(t("password_changed"));
      if (!form.elements.current) this.replaceWith(h("p", {}, t("saved"))); // another change needs the field that this form lacks
    });
  }
}

document.querySelector('[data-act="keys"]').addEventListener("click", help);
document.querySelector(`form[action="${href("/sign-out")}"]`).addEventListener("submit", async (event) => {
  if (!hasUnsentChanges()) return forget();
  event.preventDefault();
  const form = event.target;
  const title = form.querySelector("button").textContent;
  if (!(await ask({ title, detail: form.dataset.unsent, confirm: title, danger: true }))) return;
  await forget();
  form.submit();
});

class DeleteAccount extends HTMLElement {
  connectedCallback() {
    this.querySelector("button").addEventListener("click", () => this.goodbye());
  }

  async goodbye() {
    const button = this.querySelector("button");
    if (isHeld(button)) return;
    hold(button, true);
    const parts = await call("GET", "/settings/deletion").catch((error) => [{ text: problemText(error), items: [] }]);
    hold(button, false);
    const item = ([text, path]) => h("li", {}, path ? h("a", { class: "mention", href: href(path), dir: "auto" }, text) : text);
    const effects = parts.flatMap(({ text, items }) => [h("p", {}, text), items.length ? h("ul", { class: "effects" }, ...items.map(item)) : null]);
    await ask({
      title: t("delete_account_sure"),
      detail: t("delete_account_more"),
      confirm: t("delete_account"),
      danger: true,
      fields: "noPassword" in this.dataset ? effects : [
        ...effects,
        h("label", { for: "goodbye" }, t("password")),
        h("input", { id: "goodbye", name: "password", type: "password", autocomplete: "current-password", required: true }),
      ],
      read: (dialog) => dialog.querySelector("#goodbye")?.value,
      act: async (password) => {
        await call("POST", "/v1/users/me/delete", { body: { password } });
        await forget();
        location.assign(href("/?goodbye"));
      },
    });
  }
}

class PostPreferences extends HTMLElement {
  connectedCallback() {
    const form = this.querySelector("form");
    submits(form, async () => {
      await call("PATCH", "/v1/users/me/preferences", { body: chosenPreferences(form) });
      announce(t("saved"));
    });
  }
}

component("profile-form", ProfileForm);
component("post-preferences", PostPreferences);
component("password-form", PasswordForm);
component("delete-account", DeleteAccount);
