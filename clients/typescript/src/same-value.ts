// Whether a value that was read back means what was saved.

import { isDeepStrictEqual } from "node:util";
import { Decimal } from "./exact.js";
import { storedForm } from "./stored.js";

/** Equal encodings prove nothing: a `toJSON` may drop the same part each time. */
export function losesParts(saved: unknown, read: unknown): boolean {
  if (typeof saved !== "object" || typeof read !== "object" || !saved || !read) return false;
  const parts = Object.entries(saved).map(([key, part]) => [part, Object(read)[key]]);
  if (!("toJSON" in saved)) return parts.some(([part, other]) => losesParts(part, other));
  // A schema without a precise type reads the stored form, and times and decimals are equal by their values.
  if (Object.getPrototypeOf(saved) !== Object.getPrototypeOf(read) || hasSameValue(saved, read)) return false;
  return parts.some(([part, other]) => !isSame(part, other) || losesParts(part, other));
}

function hasSameValue(saved: object, read: object): boolean {
  if (Decimal.isDecimal(saved) && Decimal.isDecimal(read)) return saved.eq(read);
  try {
    return saved.valueOf() !== saved && saved.valueOf() === read.valueOf();
  } catch {
    return false;
  }
}

function isSame(part: unknown, other: unknown): boolean {
  if (isDeepStrictEqual(part, other)) return true;
  try {
    return isDeepStrictEqual(storedForm(part), storedForm(other));
  } catch {
    return false;
  }
}
