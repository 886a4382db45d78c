// The connections to one node: one, and more while the node or a proxy allows no further streams on it.

import { fromBinary } from "@bufbuild/protobuf";
import { isAboutCaller } from "../errors.js";
import { Failure, failureOf } from "../failure.js";
import * as v1 from "../v1/index.js";
import { now, within } from "../waiting.js";
import type { Connector, Endpoint } from "./connector.js";
import { Link } from "./link.js";
import type { Headers } from "./wire.js";

const PING = "/tidemark.v1.EventStore/Ping";
const SERVER_INFO = "/tidemark.v1.EventStore/GetServerInfo";
const EMPTY = new Uint8Array();
/** As long as a node waits for a handshake of TLS. */
const HANDSHAKE_TIMEOUT_MS = 5000;
/** However many calls fail, a node that is down is dialled at most this often. */
const DIAL_PAUSE_MS = 100;
/** A second connection without calls ends after this time, or up to twice as long. */
const SPARE_FOR_MS = 1000;
/** A leader that has been replaced is probably gone, so its probe gets less time than a handshake. */
const REPLACED_PROBE_TIMEOUT_MS = 1000;
/** A larger request is an upload: on a slow link it may hold pings up, and outlast the timeout of an attempt. */
export const UPLOAD_BYTES_MIN = 64 << 10;

export interface Need {
  authorization: string | undefined;
  /** The call may work for a caller who is refused the handshake. */
  isForAnybody?: boolean;
  /** For each handshake. By default `connectTimeoutMs`. */
  patienceMs?: number;
}

interface Handshake {
  authorization: string | undefined;
  ended: Promise<{ failure?: Failure }>;
}

export class Pool {
  private links: Link[] = [];
  private readonly handshakes = new Map<Link, Handshake>();
  private down: { failure: Failure; until: number } | undefined;
  private sweeping: NodeJS.Timeout | undefined;
  private uploads = 0;
  /** The links that ask about uploads. */
  private readonly probing = new Set<Link>();
  private isClosed = false;

  constructor(
    private readonly endpoint: Endpoint,
    private readonly connector: Connector,
  ) {}

  /** Whether a connection that has led to the pinned cluster is still open. */
  get isConnected(): boolean {
    return this.links.some((link) => this.isChecked(link));
  }

  /** Whether a call may go over this link now, as far as the cluster and the files of TLS are concerned. */
  isChecked(link: Link): boolean {
    return link.checkedFor === this.connector.identity.pin.text && this.isCurrent(link);
  }

  headers(authorization: string | undefined): Headers {
    return { authorization, "tidemark-cluster-identity": this.connector.identity.pin.text || undefined };
  }

  /**
   * Calls `send` as soon as a link is checked and has room, so that nothing can change in between.
   *
   * `sendOtherwise` is tried before each wait, and ends it if it returns something.
   */
  async use<T>(
    need: Need,
    { deadline, signal }: { deadline: number; signal?: AbortSignal },
    send: (link: Link) => T | Promise<T>,
    sendOtherwise?: () => Promise<T> | undefined,
  ): Promise<T> {
    for (;;) {
      const sent = sendOtherwise?.();
      if (sent) return sent;
      const link = this.linkWithRoom();
      if (this.isChecked(link)) return send(link);
      const patienceMs = Math.min(need.patienceMs ?? this.connector.settings.connectTimeoutMs, deadline - now());
      const handshake = this.handshakes.get(link) ?? this.shakeHands(link, need.authorization);
      const ended = patienceMs > 0 && (await within(handshake.ended, patienceMs, signal));
      if (!ended) throw Failure.noAnswer("not sent");
      if (!ended.failure) continue;
      if (!isAboutCaller(ended.failure.error)) throw ended.failure;
      if (need.isForAnybody && link.takesCalls) return send(link);
      if (handshake.authorization === need.authorization) throw ended.failure;
    }
  }

  /** Counts a request as an upload until it is answered, if it is that large. */
  sending<T>(request: Uint8Array, answer: Promise<T>): Promise<T> {
    if (request.length <= UPLOAD_BYTES_MIN) return answer;
    this.uploads++;
    return answer.finally(() => this.uploads--);
  }

  /** Calls that are under way go on, and new ones get a new connection. */
  retire(): void {
    for (const link of this.links) link.retire();
  }

  close(): void {
    this.isClosed = true;
    clearTimeout(this.sweeping);
    for (const link of [...this.links, ...this.probing]) link.drop();
  }

  private isCurrent(link: Link): boolean {
    if (link.tls !== this.endpoint.tls?.context()) link.retire();
    return link.takesCalls;
  }

  /** Calls share the link that is being made, so a burst of them opens one connection after the other. */
  private linkWithRoom(): Link {
    if (this.isClosed) throw Failure.broken("the client is closed", "not sent");
    const found = this.links.find((link) => this.isCurrent(link) && (link.hasRoom || this.handshakes.has(link)));
    if (found) return found;
    if (this.down && now() < this.down.until) throw this.down.failure;
    const link = this.newLink();
    this.links = [...this.links.filter((other) => !other.isDropped), link];
    this.sweep();
    return link;
  }

  private newLink(): Link {
    const { endpoint, connector } = this;
    return new Link(endpoint, endpoint.tls?.context(), connector.settings.maxMessageBytes, {
      ping: (silent, deadline) => this.ping(silent, deadline),
      isReplaced: (signal) => connector.isReplaced(endpoint.address, signal),
      isUploading: (silent, isReplaced) => this.isUploading(silent, isReplaced),
    });
  }

  private shakeHands(link: Link, authorization: string | undefined): Handshake {
    const ended = this.check(link, authorization).finally(() => this.handshakes.delete(link));
    this.handshakes.set(link, { authorization, ended });
    return { authorization, ended };
  }

  /** Pins the cluster, or finds that the node belongs to another one, before anything else is sent. */
  private async check(link: Link, authorization: string | undefined): Promise<{ failure?: Failure }> {
    const { identity } = this.connector;
    try {
      await identity.verify(this.endpoint, async () => {
        const { answer } = link.probe(SERVER_INFO, EMPTY, this.headers(authorization), now() + HANDSHAKE_TIMEOUT_MS);
        return fromBinary(v1.GetServerInfoResponseSchema, await answer);
      });
      link.checkedFor = identity.pin.text;
      return {};
    } catch (thrown) {
      const failure = (thrown instanceof Failure ? thrown : Failure.broken(String(thrown))).beforeSending();
      if (!isAboutCaller(failure.error)) link.retire();
      if (failure.outcome === "not sent") this.down = { failure, until: now() + DIAL_PAUSE_MS };
      return { failure };
    }
  }

  /** A link that is full, or that the peer is draining, cannot carry a ping. That says nothing about its node. */
  private async ping(silent: Link, deadline: number): Promise<unknown> {
    const authorization = this.connector.authorizer?.latest;
    const send = (link: Link) => link.probe(PING, EMPTY, this.headers(authorization), deadline).answer;
    try {
      if (silent.canPing) return await send(silent);
    } catch (thrown) {
      if (silent.canPing || silent.isDropped || failureOf(thrown).outcome === "refused") throw thrown;
    }
    return this.use({ authorization, patienceMs: Infinity }, { deadline }, send);
  }

  private async isUploading(silent: Link, isReplaced: boolean): Promise<boolean> {
    if (this.uploads === 0 || this.isClosed) return false;
    const headers = { ...this.headers(this.connector.authorizer?.latest), "tidemark-probe": silent.name };
    const deadline = now() + (isReplaced ? REPLACED_PROBE_TIMEOUT_MS : HANDSHAKE_TIMEOUT_MS);
    const second = this.newLink();
    this.probing.add(second);
    try {
      const { payload } = fromBinary(v1.PingResponseSchema, await second.probe(PING, EMPTY, headers, deadline).answer);
      return Buffer.from(payload).toString() === "moving";
    } catch {
      return false;
    } finally {
      this.probing.delete(second);
      second.drop();
    }
  }

  private sweep(): void {
    clearTimeout(this.sweeping);
    const [, ...spare] = this.links.filter((link) => link.takesCalls);
    for (const link of spare) if (link.isIdle && now() > link.usedAt + SPARE_FOR_MS) link.retire();
    if (spare.length > 0) this.sweeping = setTimeout(() => this.sweep(), SPARE_FOR_MS).unref();
  }
}
