// What a save takes and gives, and the events that come back.

import { create } from "@bufbuild/protobuf";
import { timestampDate, timestampNow } from "@bufbuild/protobuf/wkt";
import { jsonOf, kindOf } from "./json.js";
import { Position, positionMessage, positionOf, START } from "./position.js";
import { type QueryLike, queryMessage } from "./query.js";
import { checkNames } from "./slips.js";
import * as v1 from "./v1/index.js";

/** An object is written as JSON. A text or bytes are stored as they are. */
export type Payload = object | string | Uint8Array;

/** A text or an integer. An integer that a `number` cannot hold exactly is a `bigint`. */
export type AttributeValue = string | number | bigint;

/** A fact that a save depends on. */
export type Observation =
  | {
      query: QueryLike;
      /** The latest match must be at this position; `NOTHING` if no event may match. */
      position: Position;
      after?: undefined;
    }
  | {
      query: QueryLike;
      /** No event after this position may match. */
      after: Position;
      position?: undefined;
    };

/** How far another log has been read. A save that carries it must move the source forward. */
export interface Tracking {
  source: string;
  position: bigint | number;
}

/** An event to save. */
export interface NewEvent {
  type: string;
  /** A JSON object, unless `contentType` names something else. */
  data: Payload;
  /** A label of at most 128 bytes. By default the node makes one. */
  id?: string;
  /** A JSON object that queries do not search. */
  metadata?: Payload;
  /** The kind of data if it is not JSON. Queries find such an event by its type and attributes only. */
  contentType?: string;
  /** Values to find the event by, beside the fields of its data. */
  attributes?: Record<string, AttributeValue | readonly AttributeValue[]>;
  /** The event happens this long after it was saved. */
  delayMs?: number;
  /** The event happens at this time. */
  deliverAt?: Date;
  /** The event is visible for this long after it has happened. */
  ttlMs?: number;
  /** With `delayMs` or `deliverAt`: the event happens only if these facts hold then. */
  fireIf?: readonly Observation[];
}

/** The key of a function that a save calls with the event as readers will get it. A spread of the event keeps it. */
export const CHECK = Symbol("check");

const LAST_POSITION = new Position(2n ** 63n - 1n, 2n ** 63n - 1n);

/** The result of a save. */
export interface Written {
  /**
   * That of the last event. If that event is delayed, the position lies in the future: it serves as the `consistency` of
   * a read, but nodes refuse it as an `after`, which would skip all events until then.
   */
  position: Position;
  /** Names the save; each of its events has it. */
  writeId: string;
  /** An earlier attempt or call with the same key has written the events. */
  alreadyApplied: boolean;
  /** One for each event with `fireIf`. */
  handles: bigint[];
}

const decoder = new TextDecoder();

/** A stored event. */
export class Event {
  readonly type: string;
  /** As it was saved; `json()` and `text()` decode it. */
  readonly data: Uint8Array;
  readonly position: Position;
  readonly id: string;
  readonly metadata: Uint8Array;
  readonly contentType: string;
  readonly attributes: Record<string, AttributeValue[]>;
  /** Names the save that has written it. */
  readonly writeId: string;
  /** When it happened, by the leader's clock. */
  readonly createdAt: Date;
  /** When it was saved: earlier than `createdAt` if it was scheduled. */
  readonly appendedAt: Date;
  readonly expiresAt: Date | undefined;
  /** The id of the latest erasure that has removed fields from it. */
  readonly erasure?: string | undefined;
  /** The span that has saved it, as in W3C Trace Context; absent unless that was sampled. */
  readonly traceparent?: string | undefined;
  readonly tracestate?: string | undefined;

  /** Makes an event for a test of a deciding function or a handler. */
  constructor(type: string, data: Payload, fields: Partial<Omit<Event, "type" | "data" | "json" | "text">> = {}) {
    this.type = type;
    this.data = bytesOf(data);
    this.position = fields.position ?? START;
    this.id = fields.id ?? "";
    this.metadata = fields.metadata ?? new Uint8Array();
    this.contentType = fields.contentType ?? "";
    this.attributes = fields.attributes ?? {};
    this.writeId = fields.writeId ?? "";
    this.createdAt = fields.createdAt ?? new Date(0);
    this.appendedAt = fields.appendedAt ?? this.createdAt;
    this.expiresAt = fields.expiresAt;
    this.erasure = fields.erasure;
    this.traceparent = fields.traceparent;
    this.tracestate = fields.tracestate;
  }

  /** The data as a text in UTF-8. */
  text(): string {
    return decoder.decode(this.data);
  }

  /** The data, decoded. Nothing checks that it is a `T`. */
  json<T = unknown>(): T {
    return JSON.parse(this.text());
  }
}

/** Whole milliseconds. To a node 0 often means its default, so a fraction is rounded up. */
export function milliseconds(name: string, ms: number): bigint {
  if ((ms as unknown) instanceof Date || !(ms >= 0 && ms <= Number.MAX_SAFE_INTEGER)) {
    throw new RangeError(`${name} is ${ms}, but must be a finite time that is not negative`);
  }
  return BigInt(Math.ceil(ms));
}

export function listOf<T>(items: T | readonly T[]): readonly T[] {
  return Array.isArray(items) ? items : [items as T];
}

export function observationMessage(observation: Observation): v1.Observation {
  const { query, position, after } = observation;
  checkNames("observation", observation);
  return create(v1.ObservationSchema, {
    query: queryMessage(query),
    position: positionMessage(position),
    after: positionMessage(after),
  });
}

export function eventMessage(event: NewEvent): v1.EventToSave {
  const { metadata, attributes, delayMs, deliverAt, ttlMs, fireIf } = event;
  checkNames("event", event);
  if (attributes && kindOf(attributes) !== "Object") {
    throw new TypeError(`attributes must be an object, like { tag: ["a", "b"] }, not ${kindOf(attributes)}`);
  }
  const message = create(v1.EventToSaveSchema, {
    eventType: event.type,
    data: bytesOf(event.data),
    eventId: event.id,
    metadata: metadata === undefined ? undefined : bytesOf(metadata),
    contentType: event.contentType,
    ttlMs: ttlMs === undefined ? undefined : milliseconds("ttlMs", ttlMs),
    fireIf: fireIf && [...listOf(fireIf)].map(observationMessage),
  });
  for (const [key, values] of Object.entries(attributes ?? {})) {
    for (const value of listOf(values)) message.attributes.push(attributeMessage(key, value));
  }
  if (delayMs !== undefined) message.delivery = { case: "delayMs", value: milliseconds("delayMs", delayMs) };
  if (deliverAt !== undefined) {
    if (delayMs !== undefined || !(deliverAt instanceof Date) || Number.isNaN(deliverAt.getTime())) {
      throw new TypeError("deliverAt must be a valid Date, and cannot be given together with delayMs");
    }
    message.delivery = { case: "deliverAtMs", value: BigInt(deliverAt.getTime()) };
  }
  (event as { [CHECK]?: (stored: Event) => void })[CHECK]?.(asIfStored(message));
  return message;
}

/** The event as a reader would get it: appended now, and after all others. */
function asIfStored({ eventType, data, eventId, metadata, attributes }: v1.EventToSave): Event {
  const stamps = { position: positionMessage(LAST_POSITION), dateCreated: timestampNow() };
  return eventOf(create(v1.EventSchema, { eventType, data, eventId, metadata, attributes, ...stamps }));
}

export function writtenOf({ logPosition, writeId, alreadyApplied, handles }: v1.WriteResult): Written {
  return { position: positionOf(logPosition), writeId, alreadyApplied, handles };
}

export function eventOf(message: v1.Event): Event {
  const attributes = new Map<string, AttributeValue[]>();
  for (const { key, value } of message.attributes) {
    const values = attributes.get(key) ?? [];
    const isSmall = value.case === "integer" && Number.isSafeInteger(Number(value.value));
    values.push(isSmall ? Number(value.value) : (value.value ?? ""));
    attributes.set(key, values);
  }
  return new Event(message.eventType, message.data, {
    position: positionOf(message.position),
    id: message.eventId,
    metadata: message.metadata,
    contentType: message.contentType,
    attributes: Object.fromEntries(attributes),
    writeId: message.writeId,
    createdAt: message.dateCreated && timestampDate(message.dateCreated),
    appendedAt: message.dateAppended && timestampDate(message.dateAppended),
    expiresAt: message.expiresAt && timestampDate(message.expiresAt),
    erasure: message.erasure || undefined,
    traceparent: message.traceparent || undefined,
    tracestate: message.tracestate || undefined,
  });
}

function bytesOf(payload: Payload): Uint8Array {
  if (payload instanceof Uint8Array) return payload;
  if (typeof payload === "string") return Buffer.from(payload);
  const kind = kindOf(payload);
  if (kind !== "Object" && kind !== "Array") {
    throw new TypeError(`data and metadata must be an object, a string or a Uint8Array, not ${kind}`);
  }
  return Buffer.from(jsonOf(payload));
}

export function attributeMessage(key: string, value: AttributeValue): v1.Attribute {
  if (typeof value === "string") return create(v1.AttributeSchema, { key, value: { case: "text", value } });
  if (typeof value !== "bigint" && !Number.isSafeInteger(value)) {
    throw new TypeError(`the attribute ${key} must have texts or integers, not ${String(value)}`);
  }
  return create(v1.AttributeSchema, { key, value: { case: "integer", value: BigInt(value) } });
}
