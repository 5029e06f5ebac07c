// An HTTP/2 application of Node.js, without TLS and without extended CONNECT.
// usage: node server.js ADDRESS:PORT
const http2 = require("http2");

const held = [];
let timesBusy = 0;

function answer(stream, body) {
  stream.respond({ ":status": 200 });
  stream.end(body);
}

const handlers = {
  "/peer/Ready": (stream) => answer(stream, ""),
  "/hold": (stream) => {
    stream.respond({ ":status": 200 });
    held.push(stream);
  },
  "/release": (stream) => {
    for (const other of held.splice(0)) other.end("end");
    answer(stream, "");
  },
  "/busy": (stream) => {
    timesBusy += 1;
    // This blocks the only thread, as a long computation does, and costs no processor time.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 7000);
    answer(stream, String(timesBusy));
  },
  "/headers": (stream, headers) => answer(stream, JSON.stringify(headers)),
  "/cancel": (stream) => {
    // Otherwise close() ends the body before the reset.
    stream.respond({ ":status": 200 }, { waitForTrailers: true });
    stream.on("wantTrailers", () => {});
    stream.write("first", () => stream.close(http2.constants.NGHTTP2_CANCEL));
  },
  "/reset": (stream) => stream.close(http2.constants.NGHTTP2_PROTOCOL_ERROR),
  "/goaway": (stream) => stream.session.destroy(new Error(), http2.constants.NGHTTP2_ENHANCE_YOUR_CALM),
};

const [address, port] = process.argv[2].split(":");
// httpx opens one stream at a time unless the server names a limit.
const server = http2.createServer({ settings: { maxConcurrentStreams: 100 } });
server.on("stream", (stream, headers) => {
  stream.on("error", () => {});
  stream.resume();
  handlers[headers[":path"]](stream, headers);
});
server.listen(port, address);
