// The shared worker: one reader for all tabs of a node. Each message has a wish, and the port for its reply.

import { read } from "./reader.js";

addEventListener("connect", (connection) => {
  const [tab] = /** @type {MessageEvent} */ (connection).ports;
  tab.onmessage = async ({ data, ports: [port] }) => {
    port.postMessage(await read(data));
    port.close();
  };
});
