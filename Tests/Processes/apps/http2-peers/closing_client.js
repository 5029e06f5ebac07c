// Begins a download, and closes its session gracefully at once. It prints the same as the download of the Go client.
// usage: node closing_client.js ADDRESS:PORT BYTES
const { once } = require("events");
const http2 = require("http2");

function rest(stream, wanted) {
  let count = 0;
  stream.on("data", (data) => (count += data.length));
  stream.on("error", () => {});
  return new Promise((resolve) => stream.on("close", () => resolve(count === wanted ? "whole" : `${count} of ${wanted} bytes`)));
}

async function main(place, zeros) {
  // A window of Node's default size would keep the end of the body out of the sender's socket.
  const window = 4 << 20;
  const session = http2.connect(`http://${place}`, { settings: { initialWindowSize: window } });
  session.on("error", () => {});
  await once(session, "connect");
  session.setLocalWindowSize(window);
  const streams = [zeros, 0].map((count) => session.request({ ":path": `/hold?zeros=${count}` }));
  await Promise.all(streams.map((stream) => once(stream, "response")));
  session.close();
  console.log(JSON.stringify("begun"));
  const [outcome, bystander] = await Promise.all([rest(streams[0], zeros + "end".length), rest(streams[1], "end".length)]);
  console.log(JSON.stringify({ outcome, bystander }));
}

main(process.argv[2], Number(process.argv[3]));
