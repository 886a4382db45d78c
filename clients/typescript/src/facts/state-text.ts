// The state of a cached model as a string. Unlike JSON, V8's format keeps maps, sets, dates and bigints.

import { deserialize, serialize } from "node:v8";
import { Decimal } from "../exact.js";

/** A `Decimal` travels as a boxed string. */
export function encodeState(state: unknown): string {
  return serialize(mapLeaves(state, (leaf) => (Decimal.isDecimal(leaf) ? Object(leaf.valueOf()) : leaf))).toString(
    "base64",
  );
}

export function decodeState(text: string): unknown {
  return mapLeaves(deserialize(Buffer.from(text, "base64")), (leaf) =>
    leaf instanceof String ? new Decimal(`${leaf}`) : leaf,
  );
}

function mapLeaves(value: unknown, map: (leaf: unknown) => unknown): unknown {
  const inner = (each: unknown) => mapLeaves(each, map);
  if (Array.isArray(value)) return value.map(inner);
  if (value instanceof Map) return new Map([...value].map(([key, each]) => [key, inner(each)]));
  if (!value || Object.getPrototypeOf(value) !== Object.prototype) return map(value);
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, inner(each)]));
}
