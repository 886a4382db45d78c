// Turns the arguments of the driver's protocol into those of the client, and its results back.

import { isUtf8 } from "node:buffer";
import * as tm from "tidemark-client";

type WrittenComparison = [name: string, operator: string, value: string, literal?: "literal"];
export type WrittenQuery = string | WrittenComparison[][];
export type WrittenEvent = tm.NewEvent & { dataBase64?: string; deliverAtMs?: number };

/** The error of a deciding function. */
export class Refusal extends Error {}

/** What the builder of queries has refused. */
class InvalidQuery extends Error {}

/** `timeout_ms` becomes `timeoutMs`, and `null` is left out. The keys of attributes stay. */
export function inCamelCase(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(inCamelCase);
  if (typeof value !== "object" || value === null) return value;
  const fields = Object.entries(value).filter(([, field]) => field !== null);
  return Object.fromEntries(
    fields.map(([name, field]) => [
      name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()),
      name === "attributes" ? field : inCamelCase(field),
    ]),
  );
}

export function position(text: string | undefined): tm.Position | undefined {
  return text === undefined ? undefined : tm.Position.parse(text);
}

export function query(written: WrittenQuery): tm.QueryLike {
  if (typeof written === "string") return written;
  return tm.anyOf(written.map((tags) => tags.map(comparison).reduce((all, next) => all.and(next))));
}

function comparison([name, operator, value, literal]: WrittenComparison): tm.Criterion {
  try {
    const named = literal ? tm.field(name) : tm.tag(name);
    const key = operator.startsWith("not ") ? named.not : named;
    return key[operator.replace("not ", "").replace("prefix", "startsWith") as "eq"](value);
  } catch (error) {
    throw new InvalidQuery((error as Error).message);
  }
}

export function shownWritten({ position, writeId, alreadyApplied, handles }: tm.Written): object {
  return { position, write_id: writeId, already_applied: alreadyApplied, handles: handles.map(String) };
}

export function newEvent({ dataBase64, deliverAtMs, ...event }: WrittenEvent): tm.NewEvent {
  const data = dataBase64 === undefined ? event.data : Buffer.from(dataBase64, "base64");
  return { ...event, data, deliverAt: deliverAtMs === undefined ? undefined : new Date(deliverAtMs) };
}

export function shownEvent(event: tm.Event): object {
  const { type, id, attributes, position, data } = event;
  return {
    ...{ type, id, attributes, position, content_type: event.contentType, write_id: event.writeId },
    metadata: Buffer.from(event.metadata).toString(),
    ...(isUtf8(data) ? { data: event.text() } : { data_base64: Buffer.from(data).toString("base64") }),
  };
}

export function shownError(error: unknown): object {
  return { message: error instanceof Error ? error.message : String(error), ...kindOf(error) };
}

function kindOf(error: unknown): object {
  if (error instanceof tm.ApiError) {
    return { kind: "api", reason: error.reason, code: error.code, detail: shownValue(error.detail.value) };
  }
  if (error instanceof tm.OutcomeUnknownError) return { kind: "outcome_unknown", key: error.key };
  if (error instanceof tm.UnavailableError) return { kind: "unavailable", last: error.last && shownError(error.last) };
  if (error instanceof tm.ContendedError) return { kind: "contended", attempts: error.attempts };
  if (error instanceof tm.TooManyEventsError) return { kind: "too_many_events" };
  if (error instanceof tm.ClosedError) return { kind: "closed" };
  if (error instanceof InvalidQuery) return { kind: "api", reason: "INVALID_REQUEST", code: 3 };
  if (error instanceof Refusal) return { kind: "refused" };
  return { kind: error instanceof Error && error.name === "AbortError" ? "cancelled" : "unsupported" };
}

/** With the names of the `.proto`. */
function shownValue(value: unknown): unknown {
  if (typeof value === "bigint") return String(value);
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  if ("commitPosition" in value) {
    const { commitPosition, preparePosition } = value as tm.v1.Position;
    return new tm.Position(commitPosition, preparePosition);
  }
  const inSnakeCase = (name: string) => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [inSnakeCase(name), shownValue(field)]));
}
