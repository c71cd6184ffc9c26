// Runs before the scripts of each page. Blocks writes and navigations, finds what can be pressed, and measures what opens.
(() => {
  const CONTROLS = 'a[href], button, summary, select, textarea, input:not([type="hidden"])';
  const LAYERS = "dialog[open], :popover-open, details[open]";
  const MENUS = ":popover-open, details.menu[open], details.talk-menu[open]"; // They cover their page on purpose.
  // Some dialogs need an upload or a preview first. Neither changes what pages show.
  const HARMLESS = /^\/v1\/(media\/|uploads|library\/preview)/;
  const stacks = [];

  const isBlocked = (method, url) => !["GET", "HEAD"].includes(method ?? "GET") && !HARMLESS.test(new URL(url, location.href).pathname);
  const { fetch } = window;
  window.fetch = (url, options) => (isBlocked(options?.method, url) ? Promise.reject(new TypeError("blocked")) : fetch(url, options));
  const { open } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, url) {
    open.call(this, method, url);
    if (isBlocked(method, url)) this.send = () => this.dispatchEvent(new Event("error"));
  };
  window.navigation.addEventListener("navigate", (event) => event.destination.sameDocument || event.preventDefault());
  const { showModal } = HTMLDialogElement.prototype;
  HTMLDialogElement.prototype.showModal = function () {
    stacks.push(new Error().stack);
    showModal.call(this);
  };
  // Headless browsers have nobody to answer these.
  navigator.share = undefined;
  Element.prototype.requestFullscreen = async () => {}; // On a phone, players fill the screen anyway.
  window.print = () => {};
  if (navigator.clipboard) navigator.clipboard.writeText = () => Promise.reject(new Error("blocked"));
  document.execCommand = () => false;

  const all = (root, selector) => [...root.querySelectorAll(selector)];
  const front = () => all(document, "dialog:modal").at(-1) ?? document.body;
  const describe = (element) => `<${element.localName} ${element.className}> ${(element.ariaLabel ?? element.textContent).trim().replace(/\s+/g, " ").slice(0, 40)}`;

  function isShown(element) {
    const { width, height } = element.getBoundingClientRect();
    return width > 2 && height > 2 && element.checkVisibility({ opacityProperty: true, visibilityProperty: true }) && !element.closest(".unseen");
  }

  /** The same for controls that do the same to other things. */
  function kindOf(control) {
    const details = control.matches("summary") ? control.parentElement : null;
    const owner = (details ?? control).parentElement.closest("[class]");
    const words = control.href ? [] : (control.ariaLabel ?? control.textContent).split(/[:@]/)[0].trim().split(/\s+/);
    const { act, action, state } = { ...control.parentElement.dataset, ...control.dataset };
    const parts = [
      ...[document.body.className, front().classList[0], owner?.classList[0]],
      ...[control.type === "checkbox" ? "checkbox" : control.localName, control.classList[0], act, action, state, Object.keys(control.dataset)],
      ...[control.matches("button") && control.value, ...words.slice(0, 2)], // Names and titles come later.
      control.search && [...new URLSearchParams(control.search).keys()],
    ];
    const kind = parts.filter(Boolean).join(" ").replace(/\d+/g, "0");
    return details?.matches(".menu") ? `${kind} ${all(details, "button").length}` : kind;
  }

  function triggers() {
    const isSubmit = (control) => control.form && control.type === "submit" && front() !== document.body; // would confirm
    const controls = all(front(), 'a[href]:not([download], [target]), button:enabled, summary, [type="checkbox"]:not(:checked)');
    const isOpen = (control) => control.matches("details[open] > summary");
    const closes = (control) => /^(Close|Cancel|Hide comments)$/.test(control.ariaLabel ?? control.textContent); // `close` does that in the end.
    return controls.filter((control) => {
      const isReachable = control.checkVisibility({ visibilityProperty: true }) && !control.closest("[inert]");
      return isReachable && !isSubmit(control) && !isOpen(control) && !closes(control);
    });
  }

  // --- contrast
  const canvas = new OffscreenCanvas(1, 1).getContext("2d", { willReadFrequently: true });

  /** The colour of layers that are painted over each other, the lowest first. */
  function paint(colours) {
    for (const colour of ["#fff", ...colours]) {
      canvas.fillStyle = colour;
      canvas.fillRect(0, 0, 1, 1);
    }
    return [...canvas.getImageData(0, 0, 1, 1).data].slice(0, 3);
  }

  function luminance(colour) {
    const [red, green, blue] = colour.map((value) => (value <= 10 ? value / 3294.6 : ((value / 255 + 0.055) / 1.055) ** 2.4));
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
  }

  /** WCAG's ratio against the backgrounds of the ancestors. Photos do not count: players show them on black. */
  function contrast(element, pseudo) {
    const backgrounds = [];
    for (let layer = element; layer; layer = layer.parentElement) backgrounds.unshift(getComputedStyle(layer).backgroundColor);
    backgrounds.push(...(getComputedStyle(element).textShadow.match(/^rgba?\([^)]*\)/) ?? [])); // as of texts on photos
    const values = [backgrounds, [...backgrounds, getComputedStyle(element, pseudo).color]].map((colours) => luminance(paint(colours)) + 0.05);
    return Math.max(...values) / Math.min(...values);
  }

  function faintTexts(layer) {
    const hasText = (element) => [...element.childNodes].some((node) => node.nodeType === Node.TEXT_NODE && /[\p{L}\p{N}]/u.test(node.data));
    const isField = (element) => element.matches('select, textarea, input:not([type="checkbox"], [type="radio"], [type="range"], [type="file"], [type="color"])');
    const texts = all(layer, "*").filter((element) => (hasText(element) || isField(element)) && isShown(element));
    return texts.filter((element) => !element.closest(':disabled, [aria-disabled="true"], [aria-hidden="true"], svg')).flatMap((element) => {
      const { fontSize, fontWeight } = getComputedStyle(element);
      const least = parseFloat(fontSize) >= (fontWeight >= 700 ? 18.66 : 24) ? 3 : 4.5;
      const ratio = Math.min(contrast(element), element.placeholder ? contrast(element, "::placeholder") : Infinity);
      return ratio < least ? `${describe(element)} has a contrast of ${ratio.toFixed(1)}` : [];
    });
  }

  // --- controls under others
  /** What a finger would hit in place of the control, at its centre or near one of its edges. */
  function coverOf(control) {
    const { x, y, width, height } = [...control.getClientRects()].find((box) => box.width) ?? control.getBoundingClientRect();
    const isLarge = width * height > 20000; // Photos and tiles have small controls in their corners.
    const points = isLarge ? [[0.5, 0.4]] : [[0.5, 0.5], [0.2, 0.5], [0.8, 0.5], [0.5, 0.2], [0.5, 0.8]];
    const hits = points.map(([across, down]) => document.elementFromPoint(x + across * width, y + down * height));
    if (hits.includes(null)) return "the edge of the screen";
    const isOwn = (hit) => control.contains(hit) || hit.closest("label")?.control === control || (hit.contains(control) && hits.some((other) => control.contains(other)));
    const cover = hits.find((hit) => !isOwn(hit));
    return cover && describe(cover.closest(CONTROLS) ?? cover);
  }

  function coveredControls(layer) {
    const controls = all(layer, CONTROLS).filter((control) => isShown(control) && getComputedStyle(control).pointerEvents !== "none");
    return controls.flatMap((control) => {
      if (control.closest("[inert]") || !coverOf(control)) return [];
      control.scrollIntoView({ block: "center", inline: "center", behavior: "instant" });
      const cover = coverOf(control);
      return cover ? `${describe(control)} lies under ${cover}` : [];
    });
  }

  function finishAnimations() {
    for (const animation of document.getAnimations()) if (animation.effect.getComputedTiming().endTime < 1000) animation.finish();
  }

  const known = new WeakSet();
  let layer = null;
  let hasNavigated = false;
  addEventListener("click", (event) => {
    // This runs after the page's own listeners of elements, but before those that it adds to the window.
    hasNavigated = !event.defaultPrevented && Boolean(event.target.closest("a[href]"));
  });

  window.probe = {
    stacks,
    kinds: () => triggers().map(kindOf),

    /** Press the first control of a kind that is not among these, and return the kinds that were pressed. */
    press(pressed) {
      const kinds = [];
      for (const control of triggers()) {
        const kind = kindOf(control);
        if (pressed.includes(kind) || kinds.includes(kind)) continue;
        kinds.push(kind);
        const details = control.closest("details");
        hasNavigated = false;
        control.click();
        if (hasNavigated && !control.hash) continue;
        if (!details) known.delete(control.closest("dialog, #main")); // It may show a panel or a bar now.
        break;
      }
      return kinds;
    },

    /** Go to a layer that has not been examined, and return its description. The first is the page. */
    next() {
      const layers = [document.getElementById("main") ?? document.body, ...all(document, LAYERS)];
      const isUnderMenu = (other) => other.querySelector(MENUS);
      layer = layers.find((other) => !known.has(other) && front().contains(other) && other.checkVisibility() && !isUnderMenu(other));
      if (!layer) return null;
      for (const part of [layer, ...all(layer, LAYERS)]) known.add(part);
      finishAnimations();
      return describe(layer);
    },

    /** A field of the dialog, menu or player that has not been typed into. */
    emptyField() {
      const fields = all(layer, 'textarea, input:is(:not([type]), [type="text"], [type="search"])');
      const isOpen = (field) => isShown(field) && field.matches(":read-write") && (layer.id !== "main" || field.closest(".playing"));
      const field = fields.find((other) => !known.has(other) && !other.value && isOpen(other));
      if (field) known.add(field);
      return field;
    },

    faintTexts() {
      finishAnimations();
      return faintTexts(layer);
    },

    coveredControls: () => (front().contains(layer) ? coveredControls(layer) : []), // A dialog may have opened since.

    /** Close the foremost dialog, or else the menus. Returns whether there was one. */
    close() {
      const open = all(document, `dialog[open], ${MENUS}`).at(-1);
      if (open?.popover) open.hidePopover();
      else if (open?.close) open.close();
      else if (open) open.open = false;
      return Boolean(open);
    },
  };
})();
