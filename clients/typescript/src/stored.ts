// Stored JSON as a node sees it (docs/reference/queries.md).

import { Decimal, parseExact } from "./exact.js";
import { jsonOf } from "./json.js";

export type Kind = "text" | "number" | "boolean" | "object" | "array" | "null";

const NUMBER = /^-?\d+(\.\d+)?([eE][+-]?\d+)?$/;
const ORDERS: Record<string, (sign: number) => boolean> = {
  eq: (sign) => sign === 0,
  gt: (sign) => sign > 0,
  gte: (sign) => sign >= 0,
  lt: (sign) => sign < 0,
  lte: (sign) => sign <= 0,
};

/** What the schema gets when the value was saved and is read again. */
export function storedForm(value: unknown): unknown {
  if (typeof value === "string" || typeof value === "boolean" || Number.isSafeInteger(value)) return value;
  return (parseExact(jsonOf({ value }, true)) as { value: unknown }).value;
}

export function storedKind(stored: unknown): Kind {
  if (stored === null || stored === undefined) return "null";
  if (typeof stored === "string") return "text";
  if (typeof stored === "boolean") return "boolean";
  if (Array.isArray(stored)) return "array";
  return typeof stored !== "object" || Decimal.isDecimal(stored) ? "number" : "object";
}

export function isObject(stored: unknown): stored is Record<string, unknown> {
  return storedKind(stored) === "object";
}

export function isNumeric(text: string): boolean {
  return NUMBER.test(text);
}

/** As `exists` in a query. */
export function hasValue(stored: unknown): boolean {
  if (Array.isArray(stored) || isObject(stored)) return Object.values(stored).some(hasValue);
  return stored !== null && stored !== undefined;
}

/** An array on the way stands for its elements. */
export function valuesAt(data: unknown, keys: readonly string[]): unknown[] {
  if (Array.isArray(data)) return data.flatMap((item) => valuesAt(item, keys));
  const [key] = keys;
  if (key === undefined) return [data];
  return isObject(data) ? valuesAt(data[key], keys.slice(1)) : [];
}

export function holds(stored: unknown, operator: string, text: string): boolean {
  const kind = storedKind(stored);
  if (operator === "exists") return hasValue(stored);
  if (operator === "prefix") return typeof stored === "string" && stored.startsWith(text);
  if (kind === "boolean") return operator === "eq" && String(stored) === text;
  const order = ORDERS[operator] ?? (() => false);
  if (kind === "text") return order(Buffer.compare(Buffer.from(String(stored)), Buffer.from(text)));
  return kind === "number" && isNumeric(text) && order(new Decimal(String(stored)).cmp(text));
}
