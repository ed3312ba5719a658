// A minimal HTTP/1.1 client over a console's WebSocket, which carries raw bytes. It makes one request on each connection.

import { concatBytes, utf8ToBytes } from "@noble/hashes/utils.js";

/** The console's limit on the size of a message. */
const MAX_MESSAGE_BYTES = 64 * 1024;
const MAX_LINE_BYTES = 16 * 1024;
const LINE_FEED = 0x0a;

/** The connection ended before the response was complete. The message is the console's reason, and may be empty. */
export class ConnectionClosed extends Error {}

/** The peer does not speak HTTP/1.1. */
export class MalformedResponse extends Error {}

/** Buffers the messages of a WebSocket, whose boundaries are unrelated to those of HTTP. */
class SocketReader {
  private buffer: Uint8Array = new Uint8Array();
  private closed: ConnectionClosed | undefined;
  private wake = () => {};

  constructor(socket: WebSocket, signal: AbortSignal) {
    const end = (reason: string) => {
      this.closed ??= new ConnectionClosed(reason);
      this.wake();
    };
    socket.onmessage = ({ data }) => {
      this.buffer = concatBytes(this.buffer, new Uint8Array(data as ArrayBuffer));
      this.wake();
    };
    socket.onclose = ({ reason }) => end(reason);
    // The closing handshake can take long, and the reader must not wait for it.
    signal.addEventListener("abort", () => end(""));
  }

  private async receive(): Promise<void> {
    if (this.closed) throw this.closed;
    await new Promise<void>((resume) => (this.wake = resume));
  }

  /** Returns at least one byte, and at most `limit`. */
  async bytes(limit: number): Promise<Uint8Array> {
    while (!this.buffer.length) await this.receive();
    const taken = this.buffer.subarray(0, limit);
    this.buffer = this.buffer.subarray(taken.length);
    return taken;
  }

  /** Returns the next line without its ending. */
  async line(): Promise<string> {
    while (!this.buffer.includes(LINE_FEED)) {
      if (this.buffer.length > MAX_LINE_BYTES) throw new MalformedResponse();
      await this.receive();
    }
    return new TextDecoder().decode(await this.bytes(this.buffer.indexOf(LINE_FEED) + 1)).trimEnd();
  }
}

/** Yields the text of a body as it arrives. Without `length`, the body is chunked. */
async function* readBody(reader: SocketReader, length: number | undefined): AsyncGenerator<string> {
  // One decoder reads the whole body, because a character can span two chunks.
  const decoder = new TextDecoder();
  async function* read(size: number) {
    if (!Number.isSafeInteger(size) || size < 0) throw new MalformedResponse();
    for (let left = size; left > 0;) {
      const bytes = await reader.bytes(left);
      left -= bytes.length;
      yield decoder.decode(bytes, { stream: true });
    }
  }
  if (length !== undefined) return yield* read(length);
  for (;;) {
    // A chunk is its size in hexadecimal, its data and a line ending. The last one is empty.
    const size = parseInt(await reader.line(), 16);
    if (size === 0) return;
    yield* read(size);
    await reader.line();
  }
}

export interface HttpResponse {
  status: number;
  body: AsyncGenerator<string>;
}

/** Posts JSON over a socket that is still connecting. The caller closes the socket. */
export async function postJson(
  socket: WebSocket,
  { path, token, json }: { path: string; token: string; json: unknown },
  signal: AbortSignal,
): Promise<HttpResponse> {
  const body = utf8ToBytes(JSON.stringify(json));
  const head = [
    `POST ${path} HTTP/1.1`,
    "Host: endpoint",
    `Authorization: Bearer ${token}`,
    "Content-Type: application/json",
    `Content-Length: ${body.length}`,
  ];
  const request = concatBytes(utf8ToBytes(`${head.join("\r\n")}\r\n\r\n`), body);
  const reader = new SocketReader(socket, signal);
  socket.onopen = () => {
    for (let at = 0; at < request.length; at += MAX_MESSAGE_BYTES) socket.send(request.slice(at, at + MAX_MESSAGE_BYTES));
  };
  const status = /^HTTP\/1\.1 (\d{3})/.exec(await reader.line())?.[1];
  if (!status) throw new MalformedResponse();
  let length: number | undefined;
  for (let header = await reader.line(); header; header = await reader.line()) {
    const [name = "", value] = header.split(":");
    if (name.toLowerCase() === "content-length") length = Number(value);
  }
  return { status: Number(status), body: readBody(reader, length) };
}
