// One gRPC call on a stream of HTTP/2.
//
// grpc-js cannot serve here: it reconnects unnoticed, hides a peer's limit of streams, and cannot give up a connection
// that is still being made.

import { type ClientHttp2Stream, constants, type IncomingHttpHeaders } from "node:http2";
import { unescape as decodePercents } from "node:querystring";
import { status } from "@grpc/grpc-js";
import { localError } from "../errors.js";
import { Failure } from "../failure.js";
import { now } from "../waiting.js";

export type Headers = Record<string, string | undefined>;

export interface Listener {
  onMessage(message: Buffer): void;
  /** Comes once, after the last message. There is no failure if the status is `OK`. */
  onEnd(failure: Failure | undefined): void;
}

/** A flag for compression, and the length of the message. */
export const PREFIX_BYTES = 5;

/** What gRPC makes of the answers of a proxy. */
const CODE_OF_HTTP: Record<string, status> = {
  400: status.INTERNAL,
  401: status.UNAUTHENTICATED,
  403: status.PERMISSION_DENIED,
  404: status.UNIMPLEMENTED,
  429: status.UNAVAILABLE,
  502: status.UNAVAILABLE,
  503: status.UNAVAILABLE,
  504: status.UNAVAILABLE,
};

export class Call {
  /** Present once the node has accepted the call. */
  headers: IncomingHttpHeaders | undefined;
  /** When the latest part of a message came. */
  arrivedAt = 0;
  private isOver = false;
  private trailers: IncomingHttpHeaders | undefined;
  private chunks: Buffer[] = [];
  private bytes = 0;
  private bytesNeeded = PREFIX_BYTES;

  constructor(
    private readonly stream: ClientHttp2Stream,
    private readonly messageBytesMax: number,
    private readonly listener: Listener,
  ) {
    let cause: Error | undefined;
    const end = () => this.isOver || this.end(this.trailers ? failureIn(this.trailers) : broken(cause));
    stream.on("response", (headers) => {
      const http = headers[":status"];
      if (headers["grpc-status"] !== undefined) this.end(failureIn(headers));
      else if (http === 200) this.headers = headers;
      else this.end(Failure.ofStatus(CODE_OF_HTTP[`${http}`] ?? status.UNKNOWN, `the HTTP status is ${http}`));
    });
    stream.on("data", (chunk: Buffer) => this.take(chunk));
    stream.on("trailers", (trailers: IncomingHttpHeaders) => {
      this.trailers = trailers;
    });
    stream.on("error", (error) => {
      cause = error;
    });
    stream.on("end", end);
    stream.on("close", end);
  }

  /** If that fails, `onEnd` says why. */
  send(message: Uint8Array): void {
    if (!this.stream.writable) return;
    const framed = Buffer.allocUnsafe(PREFIX_BYTES + message.length);
    framed[0] = 0;
    framed.writeUInt32BE(message.length, 1);
    framed.set(message, PREFIX_BYTES);
    this.stream.write(framed);
  }

  halfClose(): void {
    if (this.stream.writable) this.stream.end();
  }

  pause(): void {
    if (!this.isOver) this.stream.pause();
  }

  resume(): void {
    this.stream.resume();
  }

  /** Cancels what is left of the call. */
  end(failure: Failure | undefined): void {
    if (this.isOver) return;
    this.isOver = true;
    // Nodes and proxies limit the resets of a connection, so a call that both sides have ended sends none.
    if (this.stream.state.remoteClose) this.halfClose();
    else this.stream.close(constants.NGHTTP2_CANCEL);
    // Node.js frees a stream only after all its data was read.
    this.stream.resume();
    this.listener.onEnd(failure);
  }

  private take(chunk: Buffer): void {
    if (this.isOver) return;
    this.arrivedAt = now();
    this.chunks.push(chunk);
    this.bytes += chunk.length;
    if (this.bytes < this.bytesNeeded) return;
    let rest = this.chunks.length === 1 ? chunk : Buffer.concat(this.chunks);
    while (!this.isOver) {
      const length = rest.length < PREFIX_BYTES ? 0 : rest.readUInt32BE(1);
      this.bytesNeeded = PREFIX_BYTES + length;
      if (rest[0]) this.end(Failure.broken("the response is compressed, or is not gRPC"));
      else if (length > this.messageBytesMax) this.end(tooLarge(length, this.messageBytesMax));
      if (this.isOver || rest.length < this.bytesNeeded) break;
      // A copy: an event that the application keeps must not hold all that was read from the socket with it.
      this.listener.onMessage(Buffer.from(rest.subarray(PREFIX_BYTES, this.bytesNeeded)));
      rest = rest.subarray(this.bytesNeeded);
    }
    this.chunks = rest.length > 0 ? [rest] : [];
    this.bytes = rest.length;
  }
}

function failureIn(trailers: IncomingHttpHeaders): Failure | undefined {
  const code = Number(trailers["grpc-status"] ?? status.UNKNOWN);
  if (code === status.OK) return undefined;
  const details = Buffer.from(String(trailers["grpc-status-details-bin"] ?? ""), "base64");
  return Failure.ofStatus(code, decodePercents(String(trailers["grpc-message"] ?? "")), details);
}

function broken(cause: Error | undefined): Failure {
  return Failure.broken(cause?.message ?? "the call has ended without a status");
}

/** Another attempt would get the same answer. */
function tooLarge(bytes: number, bytesMax: number): Failure {
  const advice = "to receive larger responses, raise maxMessageBytes in the options of the client";
  const message = `received a message larger than max (${bytes} vs ${bytesMax}); ${advice}`;
  return new Failure("refused", localError(status.OUT_OF_RANGE, message));
}
