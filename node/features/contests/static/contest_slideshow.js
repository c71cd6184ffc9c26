// @ts-check
// The slideshow in the ZIP file. It is no module, because browsers do not load those from files.

const slides = [...document.querySelectorAll(".projection-slide")];
const forward = document.dir === "rtl" ? -1 : 1;
/** @type {Record<string, number>} */
const MOVES = {
  ArrowRight: forward, ArrowLeft: -forward, PageDown: 1, PageUp: -1, ArrowDown: 1, ArrowUp: -1, " ": 1, Enter: 1,
  Home: -Infinity, End: Infinity,
};
let index = 0;
let typed = "";

/** @param {number} position */
function show(position) {
  index = Math.max(0, Math.min(position, slides.length - 1));
  slides.forEach((slide, other) => slide.toggleAttribute("hidden", other !== index));
  slides[index + 1]?.querySelector("img")?.setAttribute("loading", "eager");
}

addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.key === "Shift") return;
  const [key, number] = [event.key.length === 1 ? event.key.toLowerCase() : event.key, typed];
  typed = /^\d$/.test(key) ? typed + key : "";
  if (key === "Enter" && number) {
    const slide = document.getElementById(`entry-${Number(number)}`);
    if (slide) show(slides.indexOf(slide));
  } else if (MOVES[key]) show(index + MOVES[key]);
  else if (key === "f" && document.fullscreenElement) document.exitFullscreen();
  else if (key === "f") document.documentElement.requestFullscreen();
  else if (key === "t") document.body.classList.toggle("without-titles");
  else if (key === "s") slides[index].querySelector("details")?.toggleAttribute("open");
  else return;
  event.preventDefault();
});
show(0);
