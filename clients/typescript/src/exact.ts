// JSON whose numbers keep all their digits, and whose times sort as strings (ADR 038).
//
// Node.js 20 has no `JSON.rawJSON`, so such a number passes through the native functions as a marked string.

import { randomUUID } from "node:crypto";
import { Decimal as AnyDecimal } from "decimal.js";

/** A number of decimal.js that is stored as an exact JSON number. Arithmetic keeps 34 significant digits. */
export const Decimal = AnyDecimal.clone({ precision: 34 });
export type Decimal = AnyDecimal;

const MARK = randomUUID();
const MARKED = new RegExp(`"${MARK}([^"]*)"`, "g");
/** A `number` holds any 15 digits, unless the exponent is extreme. Anchored, because many UUIDs have a part like `1e345`. */
const MAY_ROUND = /(?:^|[:,[])\s*-?(?:[\d.]{16}|[\d.]+[eE][+-]?\d{3})/;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[-+.\deE]*/g;

/** Reads a stored number, or a string of one. For schemas: `z.transform(toDecimal)`. */
export function toDecimal(stored: unknown): Decimal {
  return new Decimal(stored as AnyDecimal.Value);
}

export function storedTime(time: Date): string {
  const text = time.toJSON();
  if (!/^(?!0000)\d{4}-/.test(text)) throw new TypeError(`${time} is not a time in the years 1 to 9999`);
  return text.replace("Z", "000000Z");
}

/** In untyped data, what has a `toJSON` of its own keeps that form: stored events and their queries rely on it. */
export function stringifyExact(payload: object, isTyped: boolean): string {
  const json = JSON.stringify(payload, function (this: Record<string, unknown>, key, value: unknown) {
    const given = this[key];
    if (Decimal.isDecimal(given) && (isTyped || given.constructor === Decimal)) {
      return given.isFinite() ? MARK + given.toString() : refuse(given, key);
    }
    if (typeof value === "bigint") return MARK + value;
    if (!isTyped) return value;
    if (typeof given === "bigint") return MARK + given;
    // Without an exponent it would be read as a bigint.
    const isLarge = typeof value === "number" && Number.isInteger(value) && !Number.isSafeInteger(value);
    return isLarge ? MARK + value.toExponential() : given instanceof Date ? storedTime(given) : value;
  });
  return json.replace(MARKED, "$1");
}

/** A number that a `number` would round becomes a `bigint` or a `Decimal`. */
export function parseExact(json: string): unknown {
  const rounded: unknown = JSON.parse(json);
  if (!MAY_ROUND.test(json)) return rounded;
  const marked = json.replace(STRING_OR_NUMBER, (token) =>
    token[0] !== '"' && MAY_ROUND.test(token) ? `"${MARK}${token}"` : token,
  );
  if (marked.length === json.length) return rounded;
  return JSON.parse(marked, (_, value) =>
    typeof value === "string" && value.startsWith(MARK) ? numberOf(value.slice(MARK.length)) : value,
  );
}

function numberOf(token: string): number | bigint | Decimal {
  const near = Number(token);
  if (/^-?\d+$/.test(token)) return Number.isSafeInteger(near) ? near : BigInt(token);
  const exact = new Decimal(token);
  return exact.eq(near) ? near : exact;
}

function refuse(value: Decimal, key: string): never {
  throw new TypeError(`JSON cannot hold the ${value} at "${key}": give a finite number`);
}
