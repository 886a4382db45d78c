// Finds what a schema drops from a stored value without an issue (ADR 071).

import { isObject } from "./stored.js";

const FINER_TIME = /T\d\d:\d\d:\d\d\.\d{3}0*[1-9]/;

export interface Loss {
  mayBeIn(json: string): boolean;
  /** Whether the schema has made `read` of `stored` in this way. */
  hasHappened(stored: unknown, read: unknown): boolean;
  /** A predicate for the event. */
  describe(field: string): string;
}

export const LOSSES: readonly Loss[] = [
  {
    mayBeIn: (json) => FINER_TIME.test(json),
    hasHappened: (stored, read) => read instanceof Date && typeof stored === "string" && FINER_TIME.test(stored),
    describe: (field) =>
      `has a finer time in ${field} than the milliseconds of a Date. Selections allow for that. If the digits matter, ` +
      "declare the field as a string; otherwise let its writer drop them",
  },
  {
    // Without its quotes, because the search stops at every occurrence of its first character.
    mayBeIn: (json) => json.includes("__proto__"),
    hasHappened: (stored, read) => hasProtoKey(stored) && isObject(read) && !hasProtoKey(read),
    describe: (field) => `has the key __proto__ in ${field}, which its schema drops: let its writer use another key`,
  },
];

function hasProtoKey(value: unknown): boolean {
  return isObject(value) && Object.hasOwn(value, "__proto__");
}

/** The keys on the way to the first value that has suffered this loss. */
export function placeOf(loss: Loss, stored: unknown, read: unknown): string[] | undefined {
  if (loss.hasHappened(stored, read)) return [];
  if (!(isObject(stored) || Array.isArray(stored))) return undefined;
  for (const [key, inner] of Object.entries(stored)) {
    const below = placeOf(loss, inner, Object(read)[key]);
    if (below) return [key, ...below];
  }
  return undefined;
}
