// Requests to a gateway with a private authority. The fetch of Node.js has no option for one.

import type { ClientRequest, IncomingMessage } from "node:http";
import type { TLSSocket } from "node:tls";

import { protocolsFor } from "./pin.js";
import { builtin } from "./platform.js";
import type { Saved } from "./saved.js";
import { encode, itemsOf } from "./streams.js";
import { poll, type Upload } from "./upload.js";
import { after, onAbort } from "./waiting.js";

/** How many milliseconds a connection and its TLS handshake may take, as with fetch. */
const connectTimeout = 10_000;

/** What the client uses of the options of fetch. */
export interface Init {
  method: string;
  headers: Headers;
  body?: string | Uint8Array | Blob;
  signal: AbortSignal;
  /** Gets the progress of the request. */
  upload: Upload;
}

/**
 * Is like fetch, but trusts only the authority ca, and follows no redirect. With anyName, it verifies no host name. An
 * error from before the request was sent has the syscall "connect". onSent is as for nodeOptions.
 */
export async function fetchTrusting(
  { ca, anyName }: Pick<Saved, "ca" | "anyName">,
  url: URL,
  { method, headers, body, signal, upload }: Init,
  onSent: (isSent: boolean) => void,
): Promise<Response> {
  signal.throwIfAborted();
  onSent(false);
  upload.begin();
  const data = typeof body === "string" ? encode(body) : body; // With text, Node.js would encode the headers again.
  const fields: Record<string, string> = { "accept": "*/*", "user-agent": "node" };
  headers.forEach((value, name) => (fields[name] = value));
  if (data) fields["content-length"] = String(data instanceof Blob ? data.size : data.length);
  // As for `tandem login`, the authority need not be a root.
  const trust = { ca, allowPartialTrustChain: true, ALPNProtocols: protocolsFor(ca) };
  // The global agent keeps connections with different authorities apart, but does not look at checkServerIdentity. So
  // the text of the authority differs, and no other request gets a connection or a session whose name is not verified.
  if (anyName) Object.assign(trust, { ca: ca + "\nany name\n", checkServerIdentity: () => undefined });
  const request = builtin("node:https").request(url, { method, headers: fields, ...trust });
  const forget = onAbort(signal, () => request.destroy());
  const stopTimer = after(connectTimeout, () => {
    request.destroy(Object.assign(new Error("the connection has timed out"), { code: "ETIMEDOUT" }));
  });
  let isConnected = false;
  const connected = (): void => {
    onSent(true);
    isConnected = true;
    stopTimer();
    write(request, data ?? new Uint8Array(), upload).catch((error: Error) => request.destroy(error));
  };
  request.once("socket", (socket) => {
    // The socket may have served another request, or come from an agent for a proxy.
    if (request.reusedSocket || (socket as TLSSocket).authorized !== false) connected();
    else socket.once("secureConnect", connected);
  });
  request.once("close", () => {
    stopTimer();
    forget();
  });
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    request.once("response", resolve);
    request.on("error", (error) => {
      upload.hasFailed = true;
      reject(isConnected ? error : Object.assign(error, { syscall: "connect" }));
    });
  });
  const response = responseOf(answer);
  // TLS reports a write one turn later, and a fast answer can come first. Until then, the connection cannot be reused.
  if (!request.writableFinished) await poll();
  return response;
}

/** Ends the request with the last bytes of data. If the answer came before that end, the connection would be lost. */
async function write(request: ClientRequest, data: Uint8Array | Blob, upload: Upload): Promise<void> {
  const size = data instanceof Blob ? data.size : data.length;
  const body = data instanceof Blob ? itemsOf(data) as AsyncIterable<Uint8Array> : [data];
  for await (const chunk of upload.chunks(size > 0 ? body : [new Uint8Array()], size)) {
    if (upload.sent === "all") return void request.end(chunk);
    const failure = await new Promise((resolve) => request.write(chunk, resolve));
    if (failure || request.socket?.destroyed) return; // The request reports it.
  }
}

function responseOf(answer: IncomingMessage): Response {
  const { statusCode: status = 0, headersDistinct } = answer;
  const headers = new Headers();
  for (const [name, values] of Object.entries(headersDistinct)) headers.set(name, values?.join(", ") ?? "");
  if ([204, 205, 304].includes(status)) {
    answer.resume();
    return new Response(null, { status, headers });
  }
  // Readable.toWeb of Node.js 20 reads thousands of chunks ahead, so a slow reader would not hold back the work.
  const chunks = answer[Symbol.asyncIterator]() as AsyncIterator<Uint8Array, void>;
  const body = new ReadableStream<Uint8Array>({
    async pull(controller): Promise<void> {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(new Uint8Array(value.buffer, value.byteOffset, value.length));
    },
    cancel: () => void answer.destroy(),
  });
  return new Response(body, { status, headers });
}
