// One request with Node's own HTTP/2: node http2_client.cjs CERTIFICATE URL HEADERS_AS_JSON [FILE_TO_SEND]
// Prints the body while it arrives, and fails unless the status means success.
const fs = require("fs");
const http2 = require("http2");

const [certificate, address, headers, file] = process.argv.slice(2);
const url = new URL(address);
const session = http2.connect(url.origin, { ca: fs.readFileSync(certificate) });
const stream = session.request({ ":path": url.pathname + url.search, ...JSON.parse(headers) });
stream.on("response", (answer) => (process.exitCode = answer[":status"] < 300 ? 0 : 1));
stream.on("close", () => session.close());
stream.pipe(process.stdout);
if (file) fs.createReadStream(file).pipe(stream);
