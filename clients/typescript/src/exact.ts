// JSON whose numbers keep all their digits, and whose times sort as strings (ADR 038).

import { Decimal as AnyDecimal } from "decimal.js";

/** A number of decimal.js that is stored as an exact JSON number. Arithmetic keeps 34 significant digits. */
export const Decimal = AnyDecimal.clone({ precision: 34 });
export type Decimal = AnyDecimal;

/** TypeDoc reads the sources with TypeScript 6, which has no types for this part of `JSON`. */
const { rawJSON } = JSON as unknown as { rawJSON(text: string): object };
/** A `number` holds any 15 digits, unless the exponent is extreme. Anchored, because many UUIDs have a part like `1e345`. */
const MAY_ROUND = /(?:^|[:,[])\s*-?(?:[\d.]{16}|[\d.]+[eE][+-]?\d{3})/;
const STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/g;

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
  return JSON.stringify(payload, function (this: Record<string, unknown>, key, value: unknown) {
    const given = this[key];
    if (Decimal.isDecimal(given) && (isTyped || given.constructor === Decimal)) {
      return given.isFinite() ? rawJSON(given.toString()) : refuse(given, key);
    }
    if (typeof value === "bigint") return rawJSON(String(value));
    if (!isTyped) return value;
    if (typeof given === "bigint") return rawJSON(String(given));
    // Without an exponent it would be read as a bigint.
    const isLarge = typeof value === "number" && Number.isInteger(value) && !Number.isSafeInteger(value);
    return isLarge ? rawJSON(value.toExponential()) : given instanceof Date ? storedTime(given) : value;
  });
}

/** A number that a `number` would round becomes a `bigint` or a `Decimal`. */
export function parseExact(json: string): unknown {
  // A reviver is slow, so digits within a string must not call for one.
  if (!MAY_ROUND.test(json) || !MAY_ROUND.test(json.replace(STRING, ""))) return JSON.parse(json);
  return JSON.parse(json, (_, value, { source = "" }: { source?: string } = {}) =>
    typeof value === "number" && MAY_ROUND.test(source) ? numberOf(source) : value,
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
