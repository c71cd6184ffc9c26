// The photos and videos in a form for posts: adding, sorting and removing them. compose.js finds the elements, and posts them.

import { href } from "./addresses.js";
import { announce } from "./announce.js";
import { h } from "./dom.js";
import { chooseFocus } from "./focus.js";
import { KeptPieces } from "./kept_pieces.js";
import { LibraryPiece } from "./library_piece.js";
import { choosePeople } from "./people_tags.js";
import { isVideo, look, notTaken, tooLarge, typeOf } from "./photo_types.js";
import { Piece } from "./piece.js";
import { Told, problemText, tellProblem } from "./problems.js";
import { t } from "./words.js";

export const SUBMITS = 'button:not([type]), [data-act="draft"], [data-act="release"]';
const SHOWN = ["image/jpeg", "image/png", "image/gif"]; // formats that every browser can show

export class PieceList extends HTMLElement {
  kept = new KeptPieces();

  /** Something has changed that is in no field of the form. */
  changed() {
    this.keeper?.save();
  }

  get room() {
    return Number(this.dataset.most) - this.pieces.length;
  }

  /** Add photos of the library. Their details may have been meant for fewer people, so the author has to tick them again. */
  reuse(photos) {
    const added = photos.filter(({ id }) => !this.pieces.some(({ media }) => media === id)).slice(0, this.room);
    for (const photo of added) this.pieces.push(this.kept.restore(new LibraryPiece(this, photo)));
    const facts = added.length ? this.form.querySelectorAll(':is([name="fact"], [name="file_texts"]):checked') : [];
    for (const box of facts) box.checked = false;
    if (facts.length) this.pieces.at(-1).note.textContent = t("uploader_facts_hidden");
    this.draw();
  }

  async add(files) {
    if (!this.under) await Promise.all(files.map(look));
    if (this.under) {
      announce(t("add_later"), { wrong: true });
      return;
    }
    const most = Number(this.dataset.most);
    const bytes = Number(this.dataset.bytes);
    const refused = [];
    for (const file of files) {
      if (this.pieces.length >= most) {
        refused.push(t("too_many", { count: most }));
        break;
      }
      const videoBytes = isVideo(file) ? Number(this.dataset.videoBytes) : 0; // 0: not accepted
      if (!(typeOf(file) || videoBytes) || !file.size) refused.push(notTaken(file, Number(this.dataset.videoBytes) > 0));
      else if (videoBytes && file.size > videoBytes) refused.push(tooLarge(file.name, videoBytes).message);
      else {
        const piece = this.kept.restore(new Piece(this, file, videoBytes || bytes));
        this.pieces.push(piece);
        this.uploads = this.uploads.then(() => this.uploadEarly(piece));
      }
    }
    this.tell(refused.length ? new Told(refused.join(" ")) : null);
    this.draw();
  }

  async uploadEarly(piece) {
    if (this.under) return; // posting uploads it
    try {
      await piece.begin();
    } catch (error) {
      if (error.name !== "AbortError") this.notUploaded(piece, error);
    }
  }

  /** Show why a file was not uploaded, and return the text. */
  notUploaded(piece, error) {
    const why = error.fact ? `${piece.name}: ${error.message}` : t("upload_failed", { name: piece.name, why: problemText(error) });
    if (error.fact) piece.detailer.focus();
    if (error.code === "unsupported_media" || error.fact) piece.refuse(why);
    else piece.blame(why);
    if (error.code === "quota_reached") piece.wrong.replaceChildren(h("a", { href: href("/settings/storage"), target: "_blank" }, h("u", {}, why)));
    return why;
  }

  async tag(piece) {
    if (this.under) return;
    piece.setTags((await choosePeople(piece.preview, piece.tags)) ?? piece.tags);
  }

  /** This browser cannot show the photo, so it cannot resize it either. */
  unseen(piece) {
    if (!piece.file) return;
    if (!this.under && SHOWN.includes(typeOf(piece.file))) piece.doubt();
    if (this.under || piece.file.size <= piece.bytes) return;
    const told = this.wrong.textContent; // about other files of the same selection
    this.remove_(piece);
    this.tell(new Told(`${told} ${tooLarge(piece.name, piece.bytes).message}`.trim()));
  }

  remove_(piece) {
    piece.release(!this.keeper?.request);
    this.pieces = this.pieces.filter((one) => one !== piece);
    this.draw();
  }

  drop(piece) {
    if (this.under) return;
    this.remove_(piece);
    this.tell(null);
    (this.pieces[0]?.alt ?? this.querySelector("#files")).focus();
  }

  move(piece, by) {
    const from = this.pieces.indexOf(piece);
    const to = from + by;
    if (this.under || to < 0 || to >= this.pieces.length) return;
    const { name } = piece; // it may contain its number
    this.pieces.splice(to, 0, ...this.pieces.splice(from, 1));
    this.draw();
    const button = by < 0 ? piece.up : piece.down;
    (button.disabled ? (by < 0 ? piece.down : piece.up) : button).focus();
    announce(t("moved", { name, number: to + 1 }));
  }

  /** Let the author choose the focal point of a photo; it is saved with the form. */
  async focus_(piece) {
    if (this.under) return;
    const chosen = await chooseFocus({ src: piece.preview, alt: piece.alt.value }, piece.point ?? piece.medium?.focus);
    if (chosen) [piece.point, piece.pointed] = [chosen, null];
    this.changed();
  }

  drag(piece) {
    this.dragged?.row.classList.remove("dragged");
    this.dragged = this.under ? null : piece;
    piece?.row.classList.add("dragged");
  }

  over(piece, event) {
    if (!this.dragged || this.dragged === piece) return;
    event.preventDefault();
    const before = event.clientY < piece.middle;
    const rest = this.pieces.filter((one) => one !== this.dragged);
    rest.splice(rest.indexOf(piece) + (before ? 0 : 1), 0, this.dragged);
    if (rest.every((one, at) => one === this.pieces[at])) return;
    this.pieces = rest;
    this.draw();
  }

  draw() {
    const kept = document.activeElement;
    this.list.replaceChildren(...this.pieces.map((piece) => piece.row));
    if (this.list.contains(kept)) kept.focus();
    this.pieces.forEach((piece, at) => {
      piece.up.disabled = at === 0;
      piece.down.disabled = at === this.pieces.length - 1;
    });
    for (const button of this.form.querySelectorAll(SUBMITS)) button.disabled = this.pieces.length === 0;
    this.changed();
  }

  tell(error) {
    tellProblem(this.wrong, error);
  }
}
