// One node as a client sees it: its link, and whether it is worth trying.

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
import { type Connector, type Endpoint, inPlainText } from "./channel.js";
import { Failure } from "./failure.js";
import { asBuffer, type Headers, Link, metadataOf } from "./link.js";
import { SaveStream } from "./save-stream.js";
import { Stream } from "./stream.js";
import * as v1 from "./v1/index.js";
import { backoff, now } from "./waiting.js";

/** After a failure a node is left alone for this long, and twice as long after each further one. */
const AVOID_FIRST_MS = 250;
const AVOID_MAX_MS = 10_000;

export interface Attempt {
  deadline: number;
  signal?: AbortSignal;
  headers?: Headers;
}

/** Each method makes one attempt, and throws a `Failure`. */
export class Node {
  readonly address: string;
  limits: v1.Limits | undefined;
  private link: Link | undefined;
  private saves: SaveStream | undefined;
  private isClosed = false;
  private failures = 0;
  private avoidedUntil = 0;

  constructor(
    private readonly endpoint: Endpoint,
    private readonly connector: Connector,
  ) {
    this.address = endpoint.address;
  }

  async unary<I extends DescMessage, O extends DescMessage>(
    method: DescMethodUnary<I, O>,
    request: Uint8Array,
    attempt: Attempt,
  ): Promise<MessageShape<O>> {
    const isLogIn = pathOf(method) === pathOf(v1.Access.method.logIn);
    if (isLogIn && !this.endpoint.isPrivate) throw inPlainText(this.address);
    const headers = isLogIn ? {} : await this.headers(attempt);
    const link = await this.connect(attempt);
    return fromBinary(
      method.output,
      await link.unary(pathOf(method), request, headers, attempt.deadline, attempt.signal),
    );
  }

  /** The stream ends when the signal aborts. For one that goes both ways, `request` is its first message. */
  async stream<O extends DescMessage>(
    method: Omit<DescMethod, "output"> & { output: O },
    request: Uint8Array,
    attempt: Attempt & { signal: AbortSignal },
  ): Promise<Stream<O>> {
    const metadata = metadataOf(await this.headers(attempt));
    const link = stillReady(await this.connect(attempt));
    if (method.methodKind === "server_streaming") {
      const call = link.channel.makeServerStreamRequest(pathOf(method), asBuffer, asBuffer, request, metadata);
      return new Stream(link, call, method.output, attempt.signal);
    }
    const call = link.channel.makeBidiStreamRequest(pathOf(method), asBuffer, asBuffer, metadata);
    call.write(request);
    return new Stream(link, call, method.output, attempt.signal);
  }

  async save(request: Uint8Array, attempt: Attempt): Promise<v1.WriteResult> {
    const headers = await this.headers(attempt);
    if (!this.saves?.serves(headers)) {
      const link = stillReady(await this.connect(attempt));
      if (!this.saves?.serves(headers)) this.saves = new SaveStream(link, headers);
    }
    return this.saves.save(request, attempt.deadline, attempt.signal);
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

  close(): void {
    this.isClosed = true;
    this.link?.drop();
  }

  private async headers({ deadline, signal, headers }: Attempt): Promise<Headers> {
    // Other calls may wait for the same login, so the signal of this one must not end it.
    const logIn = (user: string, password: string) =>
      this.unary(v1.Access.method.logIn, encode(v1.LogInRequestSchema, { user, password }), { deadline });
    return { ...headers, authorization: await this.connector.authorizer?.header(logIn, deadline, signal) };
  }

  private async connect({ deadline, signal }: Attempt): Promise<Link> {
    if (this.isClosed) throw Failure.broken("the client is closed", "not sent");
    if (!this.link || this.link.dropped.aborted) {
      this.link = new Link(this.address, this.connector.channel(this.endpoint), this.connector.authorizer);
    }
    const link = this.link;
    if (!link.isReady())
      await link.connect(Math.min(this.connector.settings.connectTimeoutMs, deadline - now()), signal);
    return link;
  }
}

export function encode<M extends DescMessage>(schema: M, fields: MessageInitShape<M>): Uint8Array {
  return toBinary(schema, create(schema, fields));
}

export function pathOf(method: Pick<DescMethod, "parent" | "name">): string {
  return `/${method.parent.typeName}/${method.name}`;
}

/** Something else may have run since the link was connected, and a closed channel throws. */
function stillReady(link: Link): Link {
  if (!link.isReady()) throw Failure.broken("the connection has ended", "not sent");
  return link;
}
