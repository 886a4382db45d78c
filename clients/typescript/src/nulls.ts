// Validates stored data in which other languages have written null for a field without a value.

import { isDeepStrictEqual } from "node:util";
import type { StandardSchemaV1 } from "@standard-schema/spec";
import { pathOf } from "./probe.js";
import { isObject } from "./stored.js";

export type Result = StandardSchemaV1.Result<object>;
type Keys = readonly PropertyKey[];

/** Yields each input that it needs validated, so it serves synchronous and asynchronous schemas alike. */
type Steps<T> = Generator<unknown, T, Result>;

/** What `z.coerce` makes of null. */
const COERCED: readonly unknown[] = [new Date(0), 0, 0n, false, "null"];

/**
 * A null that the schema refuses or coerces counts as a missing field, as it does for a node. It is an issue unless the
 * field is optional: 1970, 0 or a default would be another value than its writer meant.
 */
export function validateWithNulls(schema: StandardSchemaV1<unknown, object>, data: unknown): Result | Promise<Result> {
  const steps = read(data);
  const next = (step: IteratorResult<unknown, Result>): Result | Promise<Result> => {
    if (step.done) return step.value;
    const result = schema["~standard"].validate(step.value);
    return result instanceof Promise ? result.then((one) => next(steps.next(one))) : next(steps.next(result));
  };
  return next(steps.next());
}

function* read(data: unknown): Steps<Result> {
  const first = yield data;
  const refused = (first.issues ?? []).map(pathOf).filter((keys) => valueAt(data, keys) === null);
  if (first.issues && refused.length === 0) return first;
  const accepted = refused.reduce(without, data);
  const second = first.issues ? yield accepted : first;
  if (second.issues || refused.some((keys) => !isMissing(second.value, keys))) return first;

  const coerced: Keys[] = [];
  for (const keys of nullsIn(accepted, [])) {
    if (yield* isCoerced(accepted, keys, valueAt(second.value, keys))) coerced.push(keys);
  }
  if (coerced.length === 0) return second;
  const third = yield coerced.reduce(without, accepted);
  const isNeeded = (keys: Keys) =>
    third.issues ? third.issues.some((issue) => isDeepStrictEqual(pathOf(issue), keys)) : !isMissing(third.value, keys);
  const message = "is null, which the schema would turn into another value: make it optional or nullable";
  const needed = coerced.filter(isNeeded);
  return needed.length > 0 ? { issues: needed.map((path) => ({ path, message })) } : third;
}

/** Whether the schema has made `value` of the null at `keys` as it would of any falsy value, and not on purpose. */
function* isCoerced(data: unknown, keys: Keys, value: unknown): Steps<boolean> {
  if (!COERCED.some((one) => isDeepStrictEqual(one, value))) return false;
  // A coercion takes `false` and `true` for two values. A fallback, or a schema of another type, does not.
  const [ofFalse, ofTrue] = [yield withValue(data, keys, false), yield withValue(data, keys, true)];
  if (ofFalse.issues || ofTrue.issues) return false;
  if (isDeepStrictEqual(valueAt(ofFalse.value, keys), valueAt(ofTrue.value, keys))) return false;
  // Any schema of booleans does, but only a coercion takes a string.
  return typeof value !== "boolean" || isTrueAt(yield withValue(data, keys, "a"), keys);
}

function isTrueAt(result: Result, keys: Keys): boolean {
  return !result.issues && valueAt(result.value, keys) === true;
}

/** An element of an array cannot be missing. */
function isMissing(data: unknown, keys: Keys): boolean {
  return typeof keys.at(-1) === "string" && valueAt(data, keys) === undefined;
}

function* nullsIn(data: unknown, keys: Keys): Generator<Keys> {
  if (data === null) yield keys;
  const parts = Array.isArray(data) ? data.entries() : isObject(data) ? Object.entries(data) : [];
  for (const [key, part] of parts) if (typeof part === "object") yield* nullsIn(part, [...keys, key]);
}

function valueAt(data: unknown, keys: Keys): unknown {
  return keys.reduce((value, key) => Object(value)[key], data);
}

function without(data: unknown, keys: Keys): unknown {
  return withValue(data, keys, undefined);
}

/** A copy. `undefined` leaves the key of an object out. */
function withValue(data: unknown, [key, ...below]: Keys, value: unknown): unknown {
  if (key === undefined) return value;
  const inner = withValue(Object(data)[key], below, value);
  if (Array.isArray(data)) return Object.assign([...data], { [key]: inner });
  const { [key]: _, ...others } = data as Record<PropertyKey, unknown>;
  return inner === undefined ? others : { ...Object(data), [key]: inner };
}
