// Uploads a file with tus-js-client: node tus_client.cjs FILE TOKEN URL OTHER_URL
// First in three parallel parts at URL, where the connections may break. Then a new upload is stopped in the middle, and
// continues at OTHER_URL. Prints the addresses of both as JSON.
const fs = require("fs");
const tus = require("tus-js-client");

const [file, token, url, otherUrl] = process.argv.slice(2);
const data = fs.readFileSync(file);
const options = {
  endpoint: `${url}/v1/uploads`,
  headers: { Authorization: `Bearer ${token}` },
  retryDelays: Array(50).fill(100),
  metadata: { filename: "a.jpg", filetype: "image/jpeg" },
};

const upload = (more, stopAt = Infinity) =>
  new Promise((resolve, reject) => {
    const one = new tus.Upload(data, {
      ...options,
      ...more,
      onError: reject,
      onSuccess: () => resolve(one),
      onProgress: (sent) => {
        if (sent < stopAt) return;
        one.options.onProgress = null;
        one.abort().then(() => resolve(one), reject);
      },
    });
    one.start();
  });

(async () => {
  const parallel = await upload({ parallelUploads: 3 });
  const stopped = await upload({ chunkSize: 5_000_000 }, data.length / 2);
  const uploadUrl = new URL(new URL(stopped.url).pathname, otherUrl).href;
  const continued = await upload({ uploadUrl });
  console.log(JSON.stringify([parallel.url, continued.url]));
})().catch((error) => {
  console.error(String(error));
  process.exit(1);
});
