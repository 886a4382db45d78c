// One connection to a node. It never reconnects, so what its handshake has shown stays true.

import { randomUUID } from "node:crypto";
import { type ClientHttp2Session, connect } from "node:http2";
import type { Socket } from "node:net";
import type { SecureContext } from "node:tls";
import { Failure } from "../failure.js";
import { debug } from "../log.js";
import { VERSION } from "../version.js";
import { doze, now, onAbort } from "../waiting.js";
import { dial, type Endpoint } from "./connector.js";
import { Call, type Headers, type Listener } from "./wire.js";

/** A ping of HTTP/2 would not show whether the node itself still works. */
const SILENCE_MAX_MS = 250;
const PING_TIMEOUT_MS = 1750;
/** When a ping is unanswered for this long, another node is asked who leads. */
const SUSPICION_MS = 200;
/** Fewer bytes may be only the frames with which HTTP/2 manages itself. */
const DOWNLOAD_BYTES_MIN = 1 << 10;
/** A timer that is late by this much shows that the process was busy, and may not have read the answer. */
const LATENESS_MAX_MS = 250;
/** With the default, a page would wait after every 64 KiB. */
const WINDOW_BYTES = 1 << 20;
/** The header `grpc-timeout` has at most eight digits. */
const TIMEOUT_MAX = 99_999_999;

/** The ways to learn about the node of a silent link. */
export interface Inquiry {
  /** Throws a `Failure`, like any call. */
  ping(silent: Link, deadline: number): Promise<unknown>;
  /** Whether the node has led, and another node names a later leader. It waits a while for an election. */
  isReplaced(signal: AbortSignal): Promise<boolean>;
  /** Whether the node says, over a new connection, that an upload is arriving on the silent one. */
  isUploading(silent: Link, isReplaced: boolean): Promise<boolean>;
}

export class Link {
  /** Stands for the link in a probe. */
  readonly name = randomUUID();
  /** The pinned identity that the node has been found to match. */
  checkedFor: string | undefined;
  /** When the latest call began or ended. */
  usedAt = now();
  private readonly socket: Socket;
  private readonly session: ClientHttp2Session;
  private readonly dropping = new AbortController();
  private readonly calls = new Set<Call>();
  private readonly awaited = new Set<Call>();
  private callsMax = Infinity;
  private heardAt = 0;
  private isWatched = false;
  private isRetired = false;

  constructor(
    private readonly endpoint: Endpoint,
    readonly tls: SecureContext | undefined,
    private readonly messageBytesMax: number,
    private readonly inquiry: Inquiry,
  ) {
    const fail = (error: Error) => this.drop(Failure.broken(describe(error)));
    this.socket = dial(endpoint, tls).on("error", fail).unref();
    // The calls name the authority: not every address is a valid URL.
    this.session = connect(tls ? "https://node" : "http://node", {
      createConnection: () => this.socket,
      settings: { initialWindowSize: WINDOW_BYTES, enablePush: false },
      // Node.js would end streams once 10 MB wait to be sent. The limits of the client bound that.
      maxSessionMemory: Number.MAX_SAFE_INTEGER,
    });
    this.session.on("error", fail);
    this.session.on("close", () => this.retire());
    this.session.on("goaway", () => this.retire());
    this.session.on("connect", () => this.session.destroyed || this.session.setLocalWindowSize(WINDOW_BYTES));
    this.session.on("remoteSettings", ({ maxConcurrentStreams }) => {
      this.callsMax = maxConcurrentStreams ?? Infinity;
    });
  }

  get isDropped(): boolean {
    return this.dropping.signal.aborted;
  }

  get isIdle(): boolean {
    return this.calls.size === 0;
  }

  get takesCalls(): boolean {
    return !this.isRetired && this.isOpen;
  }

  /** A call above the peer's limit would wait unnoticed. One stream stays free for pings. */
  get hasRoom(): boolean {
    return this.isIdle || this.calls.size + 1 < this.callsMax;
  }

  get canPing(): boolean {
    return this.isOpen && this.calls.size < this.callsMax;
  }

  private get isOpen(): boolean {
    return !this.isDropped && !this.session.closed && !this.session.destroyed;
  }

  call(path: string, headers: Headers, listener: Listener): Call {
    if (!this.isOpen) throw Failure.broken("the connection has ended", "not sent");
    const stream = this.session.request({
      ":method": "POST",
      ":authority": this.endpoint.address,
      ":path": path,
      "content-type": "application/grpc",
      "user-agent": `tidemark-typescript/${VERSION}`,
      te: "trailers",
      "tidemark-link": this.name,
      ...headers,
    });
    const call: Call = new Call(stream, this.messageBytesMax, {
      onMessage: (message) => {
        this.heardAt = now();
        listener.onMessage(message);
      },
      onEnd: (failure) => {
        this.usedAt = now();
        this.calls.delete(call);
        this.unwatch(call);
        listener.onEnd(failure);
        if (this.isRetired) this.retire();
      },
    });
    this.usedAt = now();
    this.calls.add(call);
    return call;
  }

  unary(path: string, request: Uint8Array, headers: Headers, deadline: number, signal?: AbortSignal): Promise<Buffer> {
    const { call, answer } = this.probe(path, request, headers, deadline);
    this.watch(call);
    return answer.finally(onAbort(signal, () => call.end(givenUp())));
  }

  /** A unary call that causes no pings, and does not keep the process alive. */
  probe(path: string, request: Uint8Array, headers: Headers, deadline: number) {
    const timeoutMs = Math.max(Math.ceil(deadline - now()), 1);
    let received: Buffer | undefined;
    let onEnd: Listener["onEnd"] = () => {};
    const answer = new Promise<Buffer>((resolve, reject) => {
      onEnd = (failure) => {
        clearTimeout(timer);
        if (failure?.outcome === "refused") this.heardAt = now();
        if (received && !failure) resolve(received);
        else reject(failure ?? Failure.ended());
      };
    });
    const onMessage = (message: Buffer) => {
      received = message;
    };
    const timeout = `${Math.min(timeoutMs, TIMEOUT_MAX)}m`;
    const call = this.call(path, { ...headers, "grpc-timeout": timeout }, { onMessage, onEnd });
    const timer = setTimeout(() => call.end(Failure.noAnswer("lost")), timeoutMs).unref();
    call.send(request);
    call.halfClose();
    return { call, answer };
  }

  /** While something waits for the node, the process stays alive, and a silent node is pinged. */
  watch(call: Call): void {
    if (this.awaited.size === 0) this.socket.ref();
    this.awaited.add(call);
    if (this.isWatched) return;
    this.isWatched = true;
    this.heardAt = now();
    void this.keepWatch();
  }

  unwatch(call: Call): void {
    if (this.awaited.delete(call) && this.awaited.size === 0) this.socket.unref();
  }

  /** It takes no further calls, and ends with the last one. */
  retire(): void {
    this.isRetired = true;
    if (this.isIdle) this.drop();
  }

  /** The socket is closed before any later `setImmediate` runs. */
  drop(failure?: Failure): void {
    if (this.isDropped) return;
    this.dropping.abort();
    for (const call of this.calls) call.end(failure ?? givenUp());
    // Not within a callback of the session. The session alone would wait for a socket that connects or is clogged.
    setImmediate(() => {
      this.session.destroy();
      this.socket.destroy();
    });
  }

  private async keepWatch(): Promise<void> {
    let isSecondTry = false;
    while (this.awaited.size > 0) {
      const askedAt = now();
      if (askedAt < this.heardAt + SILENCE_MAX_MS) {
        isSecondTry = false;
        await doze(this.heardAt + SILENCE_MAX_MS - askedAt, this.dropping.signal);
        continue;
      }
      const { bytesRead } = this.socket;
      const isHeard = () => this.heardAt >= askedAt || this.socket.bytesRead >= bytesRead + DOWNLOAD_BYTES_MIN;
      const isReplaced = await this.pingUnlessReplaced(askedAt + PING_TIMEOUT_MS);
      if (this.isDropped || isHeard()) continue;
      if (now() > askedAt + PING_TIMEOUT_MS + LATENESS_MAX_MS && !isSecondTry) {
        isSecondTry = true;
        continue;
      }
      if ((await this.inquiry.isUploading(this, isReplaced)) || isHeard()) continue;
      debug("%s is silent: its connection is given up", this.endpoint.address);
      this.drop();
    }
    this.isWatched = false;
  }

  /** Waits for a ping. It ends early, with `true`, if the node is a leader that has been replaced. */
  private pingUnlessReplaced(deadline: number): Promise<boolean> {
    return new Promise((resolve) => {
      let question: AbortController | undefined;
      const suspicion = setTimeout(async () => {
        question = new AbortController();
        if (await this.inquiry.isReplaced(question.signal)) resolve(true);
      }, SUSPICION_MS).unref();
      const end = (isAnswered: boolean) => {
        if (isAnswered) this.heardAt = now();
        clearTimeout(suspicion);
        question?.abort();
        resolve(false);
      };
      this.inquiry.ping(this, deadline).then(
        () => end(true),
        (thrown) => end(thrown instanceof Failure && thrown.outcome === "refused"),
      );
    });
  }
}

export function givenUp(): Failure {
  return Failure.broken("the connection was given up");
}

/** A name with several addresses fails with one error for each. */
function describe(error: Error): string {
  return error instanceof AggregateError ? error.errors.map(describe).join(", ") : error.message.trim();
}
