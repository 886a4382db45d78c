// The fields of an object in a guarded schema: a copy of a schema whose coercions refuse null.

import { Probe, syncOnly } from "./probe.js";
import type { Schema } from "./schema-parts.js";
import { isObject } from "./stored.js";

export type Fields = Record<string, Schema>;

export function coercedNull(coercion: string): string {
  return `is null, which ${coercion} would turn into another value: make it nullable`;
}

export class GuardedFields {
  /** Each is made when it is first used, because a field may lead back to its object. */
  readonly fields: Fields = {};
  readonly #isMissingByKey = new Map<string, boolean>();

  constructor(
    private readonly originals: Fields,
    guard: (field: Schema) => Schema,
  ) {
    for (const key of Object.keys(originals)) {
      const get = () => guard(originals[key] as Schema);
      Object.defineProperty(this.fields, key, { get, enumerable: true, configurable: true });
    }
  }

  /** The input without each null that an optional field would coerce. It is copied, since other schemas may get it too. */
  withoutMissing(input: unknown): unknown {
    if (!isObject(input)) return input;
    let rest = input;
    for (const key in input) {
      if (input[key] !== null || !this.#isMissing(key)) continue;
      rest = { ...rest };
      delete rest[key];
    }
    return rest;
  }

  #isMissing(key: string): boolean {
    if (!Object.hasOwn(this.originals, key)) return false;
    let isMissing = this.#isMissingByKey.get(key);
    if (isMissing === undefined) {
      isMissing = isCoercedAndOptional(this.originals[key] as Schema, this.fields[key] as Schema);
      this.#isMissingByKey.set(key, isMissing);
    }
    return isMissing;
  }
}

/** A null that the original refuses has to stay, or a union would choose another option than it does unguarded. */
function isCoercedAndOptional(original: Schema, guarded: Schema): boolean {
  const read = (schema: Schema, stored: unknown) => syncOnly(new Probe(schema, []).read(stored));
  const isCoerced = guarded !== original && read(guarded, null) === "rejected" && read(original, null) !== "rejected";
  if (!isCoerced) return false;
  const missing = read(original, undefined);
  return typeof missing === "object" && missing.value === undefined;
}
