// <video-player>: plays a video over its poster. Without this script, the browser's own controls are shown.
//
// Browsers play HLS themselves or by Media Source Extensions (hls_stream.js); short videos also have an ordinary file, for
// all others. Keys: space plays, arrows seek, m turns the sound on and off, f fills the screen, c shows captions.

import { href } from "./addresses.js";
import { call, calm } from "./api.js";
import { component, h, me, svg } from "./dom.js";
import { HlsStream, canStream } from "./hls_stream.js";
import { lengthText, playerView } from "./pictures.js";
import { Gone } from "./ranges.js";
import { enter, exit, sound, take } from "./video_stage.js";
import { language, t } from "./words.js";

const HLS = "application/vnd.apple.mpegurl";
const REPEATED_S = 60; // shorter videos are repeated
const SEEK_S = 5;
const DOUBLE_TAP_MS = 320; // as in photo_post.js
const TOUCHED_MS = 3000; // for which the controls stay after a touch
const TRIES_MAX = 5; // consecutive ones that fail although there is a connection
const AGAIN_MS = 1000; // before the first retry, then doubled
const AGAIN_MS_MAX = 30000;
const LOOK_MS = 3000; // between checks of a video that is being prepared; longer each time
const LOOK_MS_MAX = 20000;
const LOOK_GROWTH = 1.2;
// A cookie, like the other preferences of this device, which stay after signing out.
const CAPTIONS = "heliograph-captions=on";
const CAPTION_LINE = -3; // from the lower edge, where the controls are
const CAPTION_LINE_OF_REELS = -9; // where the post's caption is, too

// Paths of icons. Those that other pages need, too, are in templates/icons.svg.
const SPEAKER = "M4 9.5v5h3.5l4.5 4v-13l-4.5 4z";
const ICONS = {
  play: "M8 5.5v13L18.5 12z",
  pause: "M8.5 5.5v13M15.5 5.5v13",
  sound: `${SPEAKER}M15.5 9a4.2 4.2 0 0 1 0 6M18 6.5a8 8 0 0 1 0 11`,
  silent: `${SPEAKER}M16 9.5l5 5M21 9.5l-5 5`,
  captions: "M6 5.5h12a3 3 0 0 1 3 3v7a3 3 0 0 1-3 3H6a3 3 0 0 1-3-3v-7a3 3 0 0 1 3-3zM10.5 10.4a2 2 0 1 0 0 3.2M17 10.4a2 2 0 1 0 0 3.2",
  fill: "M9 4.5H4.5V9M15 4.5h4.5V9M9 19.5H4.5V15M15 19.5h4.5V15",
};
const draw = (name) => svg("svg", { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: ICONS[name] }));

const button = (kind, name, text, onclick) => h("button", { type: "button", class: kind, "aria-label": t(text), onclick }, draw(name));

function change(element, name, text) {
  element.setAttribute("aria-label", t(text));
  element.replaceChildren(draw(name));
}

/** The URL on this host: with a public URL, the page may have another address. */
function localUrl(url) {
  const { pathname, search } = new URL(url, location.href);
  return pathname + search;
}

class VideoPlayer extends HTMLElement {
  connectedCallback() {
    this.over = new AbortController();
    this.shown ??= JSON.parse(this.dataset.video); // as the API describes it
    if (!this.notice) this.build();
    if (this.video) enter(this);
    if (this.shown.progress !== null) this.watchProgress(this.over.signal).catch(() => null); // it was removed
  }

  disconnectedCallback() {
    this.over.abort();
    if (!this.video) return;
    exit(this);
    this.unload();
  }

  // --- the controls
  build() {
    this.notice = h("p", { class: "video-status", role: "status" });
    this.append(this.notice);
    this.setAttribute("role", "group");
    this.setAttribute("aria-label", t("video_label"));
    const { hls, mp4, captions, duration_s: seconds, has_sound: hasSound } = this.shown;
    if (hls || mp4) {
      this.urls = { hls: hls && localUrl(hls), mp4: mp4 && localUrl(mp4) };
      this.tracks = captions.map(({ language: srclang, label, url }) => h("track", { kind: "captions", srclang, label, src: localUrl(url) }));
      this.video = h("video", { playsinline: true, loop: seconds <= REPEATED_S, tabindex: -1 }, this.tracks);
      this.prepend(this.video);
    }
    this.showProgress();
    if (!this.video) return;
    const { video } = this;
    this.tabIndex = 0;
    this.dataset.state = "poster";
    this.largeButton = button("start", "play", "video_play", () => this.tapped());
    this.playButton = button("", "play", "video_play", () => this.toggle());
    this.soundButton = hasSound ? button("sound", "silent", "video_sound_on", () => this.turnSound(video.muted)) : null;
    this.captionsButton = this.tracks.length ? button("", "captions", "video_captions", () => this.turnCaptions()) : null;
    this.slider = h("input", { type: "range", min: 0, max: 1, step: "any", value: 0, "aria-label": t("video_position") });
    this.time = h("span", { class: "time" });
    const fill = button("", "fill", "video_fill_screen", () => this.fillScreen());
    const parts = [this.playButton, this.slider, this.time, this.captionsButton, fill, this.soundButton];
    this.bar = h("div", { class: "bar" }, parts);
    this.append(this.largeButton, this.bar);
    this.listen();
    this.showCaptions();
  }

  listen() {
    const { video, slider } = this;
    video.addEventListener("click", () => this.tapped());
    video.addEventListener("playing", () => this.show("playing"));
    video.addEventListener("waiting", () => this.show("waiting"));
    video.addEventListener("pause", () => this.isLoaded && this.show("paused"));
    video.addEventListener("ended", () => {
      this.isHeld = true;
      this.show("paused");
    });
    for (const name of ["timeupdate", "durationchange", "seeked"]) video.addEventListener(name, () => this.showTime());
    video.addEventListener("error", () => this.isLoaded && this.fail(video.error));
    slider.addEventListener("input", () => this.seek(Number(slider.value)));
    // Two taps on a button are no like, and a finger on the slider does not turn to the next photo.
    for (const name of ["pointerup", "touchstart", "touchend"]) this.bar.addEventListener(name, (event) => event.stopPropagation(), { passive: true });
    this.addEventListener("keydown", (event) => this.pressed(event));
    this.addEventListener("pointerdown", ({ pointerType }) => {
      if (pointerType === "mouse") return;
      this.classList.add("touched");
      clearTimeout(this.touch);
      this.touch = setTimeout(() => this.classList.remove("touched"), TOUCHED_MS);
    });
  }

  show(state) {
    this.dataset.state = state;
    if (state === "playing") {
      this.tries = 0;
      this.showProgress();
    }
    if (this.video.paused) change(this.playButton, "play", "video_play");
    else change(this.playButton, "pause", "video_pause");
    this.showSound();
  }

  showTime() {
    const { currentTime, duration } = this.video;
    if (!Number.isFinite(duration)) return;
    this.slider.max = duration;
    this.slider.value = currentTime;
    const text = `${lengthText(currentTime)} / ${lengthText(duration)}`;
    if (this.time.textContent === text) return;
    this.time.textContent = text;
    this.slider.setAttribute("aria-valuetext", text);
  }

  showSound() {
    if (!this.soundButton) return;
    if (this.video.muted) change(this.soundButton, "silent", "video_sound_on");
    else change(this.soundButton, "sound", "video_sound_off");
  }

  // --- what the user does
  /**
   * The first tap turns the sound on, later ones pause and continue. The second one of a double tap, which is a like, takes
   * the first one back.
   */
  tapped() {
    const now = performance.now();
    const isDouble = now - (this.tap ?? -DOUBLE_TAP_MS) < DOUBLE_TAP_MS;
    this.tap = isDouble ? -DOUBLE_TAP_MS : now;
    const { paused, muted } = this.video;
    if (isDouble) {
      if (this.didPause) this.play();
      return;
    }
    const isSoundWanted = !paused && muted && this.soundButton && !sound.isRefused;
    this.didPause = !paused && !isSoundWanted;
    if (isSoundWanted) this.turnSound(true);
    else this.toggle();
  }

  toggle() {
    if (this.video.paused) {
      sound.isOn ||= !sound.isRefused;
      this.play();
    } else {
      this.isHeld = true; // until it is out of view
      this.rest();
    }
  }

  turnSound(on) {
    if (!this.soundButton) return;
    Object.assign(sound, { isOn: on, isRefused: !on });
    this.video.muted = !on;
    this.showSound();
  }

  seek(to) {
    if (this.isLoaded) this.video.currentTime = Math.max(0, Math.min(this.video.duration || 0, to));
  }

  fillScreen() {
    if (document.fullscreenElement) document.exitFullscreen();
    else if (this.requestFullscreen) this.requestFullscreen().catch((error) => console.warn("not on the full screen:", error.message));
    else this.video.webkitEnterFullscreen?.(); // iPhones
  }

  pressed(event) {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const acts = {
      " ": () => this.toggle(),
      ArrowLeft: () => this.seek(this.video.currentTime - SEEK_S),
      ArrowRight: () => this.seek(this.video.currentTime + SEEK_S),
      m: () => this.turnSound(this.video.muted),
      f: () => this.fillScreen(),
      c: () => this.turnCaptions(),
    };
    const act = acts[event.key];
    if (!act || (event.key === " " && event.target.closest("button"))) return;
    event.preventDefault();
    event.stopPropagation(); // albums turn with the same keys
    if (!event.repeat || event.key.startsWith("Arrow")) act();
  }

  // --- captions
  turnCaptions() {
    if (!this.captionsButton) return;
    const on = !document.cookie.includes(CAPTIONS);
    document.cookie = `${CAPTIONS}; Path=${href("/")}; Max-Age=${on ? 365 * 86400 : 0}; SameSite=Lax`;
    this.showCaptions();
  }

  showCaptions() {
    if (!this.captionsButton) return;
    const on = document.cookie.includes(CAPTIONS);
    const wanted = this.tracks.find(({ srclang }) => srclang.split("-")[0] === language.split("-")[0]) ?? this.tracks[0];
    wanted.onload = () => {
      const line = this.closest(".reels") ? CAPTION_LINE_OF_REELS : CAPTION_LINE;
      for (const cue of wanted.track.cues) if (cue.line === "auto") cue.line = line;
      wanted.track.mode = "hidden"; // moves those that are shown already
      wanted.track.mode = "showing";
    };
    for (const one of this.tracks) one.track.mode = on && one === wanted ? "showing" : "disabled";
    this.captionsButton.setAttribute("aria-pressed", String(on));
  }

  /** A player of the same video, which starts at the same place. */
  copy() {
    const player = playerView({ id: this.dataset.medium, video: this.shown });
    player.from = this.isLoaded ? this.video.currentTime : this.from;
    return player;
  }

  // --- called by video_stage.js
  begin() {
    if (!this.isHeld && this.video.paused) this.play();
  }

  rest() {
    this.isWanted = false;
    this.video.pause();
  }

  /** The video is out of view: release its memory, unless it is the next one. */
  leave() {
    this.isHeld = this.isWanted = false;
    if (!this.isNext) this.unload();
  }

  /** Load the beginning of the next video, which is not visible yet; `is` false: it is not the next one any more. */
  expect(is) {
    if (!this.video || this.isNext === is) return;
    this.isNext = is;
    if (is) this.load();
    else if (this.video.paused) this.unload();
  }

  // --- loading and playing
  async play() {
    take(this);
    this.isHeld = this.isNext = false;
    this.isWanted = true; // unlike `paused`, after an error, too
    this.load();
    this.stream?.flow();
    this.video.preload = "auto";
    this.video.muted = !sound.isOn;
    try {
      await this.video.play();
    } catch (error) {
      // Browsers allow sound only after the user has done something on the page.
      if (error.name !== "NotAllowedError" || this.video.muted) return;
      this.video.muted = true;
      await this.video.play().catch(() => null);
    }
    this.showSound();
  }

  /** The ways to load this video in this browser, best first. */
  ways() {
    const { hls, mp4 } = this.urls;
    const directly = (url) => () => (this.video.src = url);
    const asStream = () => (this.stream = new HlsStream(this.video, hls, (error) => this.fail(error)));
    return [hls && this.video.canPlayType(HLS) && directly(hls), hls && canStream() && asStream, mp4 && directly(mp4)].filter(Boolean);
  }

  load() {
    if (this.isLoaded) return;
    const { video, from } = this;
    this.isLoaded = true;
    video.preload = "metadata";
    if (from) video.addEventListener("loadedmetadata", () => (video.currentTime = from), { once: true });
    this.ways()[this.way ?? 0]();
  }

  unload() {
    if (!this.isLoaded) return;
    this.from = this.video.currentTime;
    this.isLoaded = false;
    this.dataset.state = "poster";
    this.stream?.stop();
    this.stream = null;
    this.video.removeAttribute("src");
    this.video.load();
  }

  /** Continue at the same place after an error: with new signatures if the old ones have expired, or in another way. */
  async fail(error) {
    this.unload();
    if (this.isWanted) this.dataset.state = "waiting";
    this.tries = (this.tries ?? 0) + 1;
    const { signal } = this.over;
    const isLost = !navigator.onLine || error.code === MediaError.MEDIA_ERR_NETWORK;
    const mayBeOld = error instanceof Gone || error instanceof MediaError;
    const isRenewed = !isLost && mayBeOld && (await this.renew());
    if (!isLost && !isRenewed) this.way = (this.way ?? 0) + 1;
    if ((!isLost && this.tries > TRIES_MAX) || this.way >= this.ways().length) {
      this.way = this.tries = 0;
      this.isHeld = true;
      this.isWanted = false;
      this.dataset.state = "poster";
      this.notice.textContent = t("video_failed");
      return;
    }
    if (isLost) await calm(Math.min(AGAIN_MS_MAX, AGAIN_MS * 2 ** this.tries), signal).catch(() => null);
    if (signal.aborted) return;
    if (this.isWanted) this.play();
  }

  // --- news from the server
  /** This medium as the API describes it now; null without an answer. */
  async look() {
    const slides = document.querySelector("[data-slides]")?.dataset.slides; // guests of an album cannot read its posts
    if (slides) return call("GET", slides + this.dataset.medium).then(({ photo }) => (photo.video ? photo : null), () => null);
    const { post } = this.closest("[data-post]").dataset;
    const found = await call("GET", `/v1/posts/${post}`).catch(() => null);
    return found?.media.find(({ id, video }) => id === this.dataset.medium && video) ?? null;
  }

  /** Get URLs with new signatures. Returns whether they have changed. */
  async renew() {
    const medium = await this.look();
    if (!medium) return false;
    const { hls, mp4, captions } = medium.video;
    const before = JSON.stringify(this.urls);
    this.urls = { hls: hls && localUrl(hls), mp4: mp4 && localUrl(mp4) };
    captions.forEach(({ url }, at) => this.tracks[at]?.setAttribute("src", localUrl(url)));
    return before !== JSON.stringify(this.urls);
  }

  get isMine() {
    return me.id !== null && this.closest("[data-author]")?.dataset.author === me.id;
  }

  showProgress() {
    const { progress: percent } = this.shown;
    let text = "";
    if (!this.video) text = percent === null ? t("video_failed") : t("video_making", { percent });
    else if (percent !== null && this.isMine) text = t("video_improving", { percent });
    if (!this.video && this.isMine && this.shown.failure) text += ` (${this.shown.failure})`;
    if (this.notice.textContent !== text) this.notice.textContent = text;
  }

  /** Show the video as soon as it can be played, and its author the progress until all sizes exist. */
  async watchProgress(signal) {
    for (let wait = LOOK_MS; this.shown.progress !== null && (this.isMine || !this.video); wait = Math.min(LOOK_MS_MAX, wait * LOOK_GROWTH)) {
      await calm(wait, signal);
      if (document.hidden || !this.getClientRects().length) continue;
      const medium = await this.look();
      signal.throwIfAborted();
      if (!medium) continue;
      this.shown = medium.video;
      if (!this.video && (this.shown.hls || this.shown.mp4)) {
        this.replaceWith(playerView(medium));
        return;
      }
      this.showProgress();
    }
  }
}

// The controls have a style sheet and texts of their own, which pages without videos do not load.
const style = h("link", { rel: "stylesheet", href: new URL("video.css", import.meta.url).href });
const styled = new Promise((resolve) => (style.onload = style.onerror = resolve));
document.head.append(style);
await Promise.all([styled, import(`./words/${language}-video.js`)]);
component("video-player", VideoPlayer);
