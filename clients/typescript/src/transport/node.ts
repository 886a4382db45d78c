// One node as a client sees it: its connections, and whether it is worth trying.

import {
  create,
  type DescMessage,
  type DescMethod,
  type DescMethodUnary,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import type { ApiError } from "../errors.js";
import { type Bond, foreignIdentity } from "../identity.js";
import * as v1 from "../v1/index.js";
import { backoff, now } from "../waiting.js";
import { type Connector, type Endpoint, inPlainText } from "./connector.js";
import type { Link } from "./link.js";
import { Pool } from "./pool.js";
import { type Kind, type Result, SAVES, SharedStream } from "./shared-stream.js";
import { Stream } from "./stream.js";
import type { Headers } from "./wire.js";

/** After a failure a node is left alone for this long, and twice as long after each further one. */
const AVOID_FIRST_MS = 250;
const AVOID_MAX_MS = 10_000;

export interface Attempt {
  deadline: number;
  signal?: AbortSignal;
  headers?: Headers;
  bond?: Bond;
}

/** Each method makes one attempt, and throws a `Failure`. */
export class Node {
  readonly address: string;
  limits: v1.Limits | undefined;
  readonly pool: Pool;
  private readonly streams = new Map<Kind, SharedStream>();
  private foreignCluster: string | undefined;
  private failures = 0;
  private avoidedUntil = 0;

  constructor(
    private readonly endpoint: Endpoint,
    private readonly connector: Connector,
  ) {
    this.address = endpoint.address;
    this.pool = new Pool(endpoint, connector);
  }

  async unary<I extends DescMessage, O extends DescMessage>(
    method: DescMethodUnary<I, O>,
    request: Uint8Array,
    attempt: Attempt,
  ): Promise<MessageShape<O>> {
    const isLogIn = pathOf(method) === pathOf(v1.Access.method.logIn);
    if (isLogIn && !this.endpoint.isPrivate) throw inPlainText(this.address);
    const authorization = isLogIn ? undefined : await this.authorization(attempt);
    const need = { authorization, isForAnybody: isLogIn || pathOf(method) === pathOf(v1.Access.method.getCaller) };
    const answer = this.pool.use(need, attempt, (link) =>
      link.unary(pathOf(method), request, this.headers(authorization, attempt), attempt.deadline, attempt.signal),
    );
    return fromBinary(method.output, await this.pool.sending(request, answer));
  }

  clusterInfo(attempt: Attempt): Promise<v1.GetClusterInfoResponse> {
    const ask = () => this.unary(v1.Cluster.method.getClusterInfo, new Uint8Array(), attempt);
    return this.connector.identity.verify(this.endpoint, ask);
  }

  /** The stream ends when the signal aborts. For one that goes both ways, `request` is its first message. */
  async stream<O extends DescMessage>(
    method: Omit<DescMethod, "output"> & { output: O },
    request: Uint8Array,
    attempt: Attempt & { signal: AbortSignal },
  ): Promise<Stream<O>> {
    const authorization = await this.authorization(attempt);
    return this.pool.use({ authorization }, attempt, (link) => {
      const headers = this.headers(authorization, attempt);
      const stream = new Stream(link, pathOf(method), headers, method.output, attempt.signal);
      stream.call.send(request);
      if (method.methodKind === "server_streaming") stream.call.halfClose();
      return stream;
    });
  }

  async save(request: Uint8Array, attempt: Attempt): Promise<v1.WriteResult> {
    const { value } = await this.share(SAVES, v1.SaveEventsStreamRequestSchema.field.save.number, request, attempt);
    return value as v1.WriteResult;
  }

  /** Sends a request over the stream of its kind. */
  async share(kind: Kind, field: number, request: Uint8Array, attempt: Attempt): Promise<Result> {
    const { deadline, signal } = attempt;
    const authorization = await this.authorization(attempt);
    const overOpenStream = () => {
      const open = this.streams.get(kind);
      const isUsable = open && this.pool.isChecked(open.link);
      if (!isUsable || !open.serves(request, this.headers(authorization, attempt))) return undefined;
      return open.send(field, request, deadline, signal);
    };
    const overNewStream = (link: Link) => {
      const headers = this.headers(authorization, attempt);
      this.streams.get(kind)?.retire();
      const stream = new SharedStream(kind, link, headers);
      this.streams.set(kind, stream);
      return stream.send(field, request, deadline, signal);
    };
    const answer = overOpenStream() ?? this.pool.use({ authorization }, attempt, overNewStream, overOpenStream);
    return this.pool.sending(request, answer);
  }

  /** Takes note if the error says that the node belongs to another cluster. */
  noticeForeign(error: ApiError): void {
    const reported = foreignIdentity(error);
    const pinned = this.connector.identity.pin.text;
    if (reported === undefined || reported.startsWith(pinned)) return;
    // A new connection may lead to the right cluster again.
    this.pool.retire();
    if (reported === this.foreignCluster) return;
    this.foreignCluster = reported;
    console.warn(`tidemark: ${this.address} is not used: it belongs to the cluster ${reported}, not to ${pinned}`);
  }

  succeeded(): void {
    this.failures = 0;
    this.avoidedUntil = 0;
  }

  /** Thousands of calls fail together when a connection breaks. While the node is avoided, that counts once. */
  failed(): void {
    if (!this.isAvoided()) this.avoidedUntil = now() + backoff(++this.failures, AVOID_FIRST_MS, AVOID_MAX_MS);
  }

  isAvoided(): boolean {
    return now() < this.avoidedUntil;
  }

  private authorization({ deadline, signal }: Attempt): Promise<string | undefined> | undefined {
    // Other calls may wait for the same login, so the signal of this one must not end it.
    const logIn = (user: string, password: string) =>
      this.unary(v1.Access.method.logIn, encode(v1.LogInRequestSchema, { user, password }), { deadline });
    return this.connector.authorizer?.header(this.address, logIn, deadline, signal);
  }

  /** Nothing may be awaited between this and sending: the client could move to another cluster meanwhile. */
  private headers(authorization: string | undefined, { bond, headers }: Attempt): Headers {
    bond?.check(this.connector.identity.pin);
    return headers ? { ...headers, ...this.pool.headers(authorization) } : this.pool.headers(authorization);
  }
}

export function encode<M extends DescMessage>(schema: M, fields: MessageInitShape<M>): Uint8Array {
  return toBinary(schema, create(schema, fields));
}

export function pathOf(method: Pick<DescMethod, "parent" | "name">): string {
  return `/${method.parent.typeName}/${method.name}`;
}
