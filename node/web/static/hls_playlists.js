// Reads HLS playlists (RFC 8216), as far as node/features/video/playlists.py writes them: one file per track, cut into byte ranges.

const ATTRIBUTE = /([A-Z0-9-]+)=("[^"]*"|[^,]*)/g;

function attributesOf(line) {
  const list = line.slice(line.indexOf(":") + 1);
  return Object.fromEntries(Array.from(list.matchAll(ATTRIBUTE), ([, name, value]) => [name, value.replaceAll('"', "")]));
}

/** `size@offset` as numbers; neither for a whole file. */
function rangeOf(text) {
  if (!text) return {};
  const [size, offset] = text.split("@").map(Number);
  return { size, offset };
}

const linesOf = (text) => text.split(/\r?\n/);

/** The playlist that names the others: `sizes` of the picture, by their bit rates, and the URL of the `sound` or null. */
export function readMaster(text, url) {
  const lines = linesOf(text);
  const sizes = [];
  let sound = null;
  lines.forEach((line, at) => {
    if (line.startsWith("#EXT-X-MEDIA:")) {
      const { TYPE, URI } = attributesOf(line);
      if (TYPE === "AUDIO" && URI) sound ??= new URL(URI, url).href;
    } else if (line.startsWith("#EXT-X-STREAM-INF:")) {
      const { BANDWIDTH, RESOLUTION = "0x0", CODECS = "" } = attributesOf(line);
      const [width, height] = RESOLUTION.split("x").map(Number);
      const codecs = CODECS.split(",");
      const isSound = (codec) => codec.startsWith("mp4a");
      sizes.push({
        url: new URL(lines[at + 1], url).href, rate: Number(BANDWIDTH), width, height,
        codec: codecs.find((codec) => !isSound(codec)), soundCodec: codecs.find(isSound),
      });
    }
  });
  return { sizes: sizes.sort((one, other) => one.rate - other.rate), sound };
}

/** The playlist of one file: its `head` and its `parts`, each with its place in the file and its time in seconds. */
export function readTrack(text, url) {
  const parts = [];
  let head = null;
  let seconds = 0;
  let range = null;
  let start = 0;
  for (const line of linesOf(text)) {
    if (line.startsWith("#EXT-X-MAP:")) {
      const { URI, BYTERANGE } = attributesOf(line);
      head = { url: new URL(URI, url).href, ...rangeOf(BYTERANGE) };
    } else if (line.startsWith("#EXTINF:")) seconds = parseFloat(line.slice(8));
    else if (line.startsWith("#EXT-X-BYTERANGE:")) range = rangeOf(line.slice(17));
    else if (line && !line.startsWith("#")) {
      parts.push({ url: new URL(line, url).href, ...range, start, end: start + seconds });
      start += seconds;
    }
  }
  return { head, parts };
}

/**
 * The size to load: the smallest that fills `box` (its width and height in pixels of the screen), but none that needs more
 * than `speed` (bits per second). `sizes` are ordered by bit rate.
 */
export function chooseSize(sizes, box, speed) {
  const fills = ({ width, height }) => Math.min(box.width / width, box.height / height) <= 1;
  const largest = sizes.findIndex(fills);
  const suitable = sizes.slice(0, largest < 0 ? sizes.length : largest + 1);
  return suitable.findLast(({ rate }) => rate <= speed) ?? sizes[0];
}
