// What `x-stored-as` says of a value: the one form that this client writes, reads and compares with.

import { Decimal } from "./exact.js";
import type { JsonSchema } from "./json-schema.js";
import { type Probe, SAMPLES, syncOnly } from "./probe.js";

export const STORED_AS = "x-stored-as";

const TRIED = [...SAMPLES, "2999-01-31T10:15:00.000000000Z"];
const LIMITS = ["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "minItems", "maxItems", "maxLength"];
/** Their patterns need nothing that a node lacks. */
const PLAIN_FORMATS: unknown[] = ["uuid", "date", "time", "date-time"];
const CLASSES: [(value: unknown) => boolean, JsonSchema][] = [
  [(value) => value instanceof Date, { type: "string", format: "date-time", pattern: "000000Z$" }],
  [(value) => typeof value === "bigint", { type: "integer", format: "integer" }],
  [Decimal.isDecimal, { type: "number" }],
];
/** A larger integer without an exponent is read as a `bigint`. */
const NUMBER = {
  ...{ minimum: -Number.MAX_VALUE, maximum: Number.MAX_VALUE },
  anyOf: [
    { minimum: Number.MIN_SAFE_INTEGER, maximum: Number.MAX_SAFE_INTEGER },
    { not: { [STORED_AS]: { format: "integer" } } },
  ],
};

/** `given` is the validator's JSON Schema, which knows no transformations. The `probes` try those. */
export function storedFormOf(given: JsonSchema, probes: Probe[]): JsonSchema {
  const valuesOf = (stored: unknown, by = probes) =>
    by.map((probe) => syncOnly(probe.read(stored))).flatMap((one) => (typeof one === "string" ? [] : [one.value]));
  if (given.anyOf || given.oneOf || given.allOf || given.enum || "const" in given) return {};
  const values = probes.map((probe) => TRIED.flatMap((one) => valuesOf(one, [probe])).filter((one) => one != null));
  const areKnown = values.length > 0 && values.every((some) => some.length > 0);
  const [, form] = CLASSES.find(([isOfClass]) => areKnown && values.flat().every(isOfClass)) ?? [];
  if (form) return { ...form, type: valuesOf(null).includes(null) ? [form.type, "null"] : form.type };
  // A fallback need not keep the limits.
  if (valuesOf(Symbol()).length > 0) return {};
  const { format, pattern, minLength } = given;
  return {
    ...([given.type].flat().includes("number") && NUMBER),
    ...Object.fromEntries(LIMITS.filter((key) => Number.isFinite(given[key])).map((key) => [key, given[key]])),
    // A node counts a surrogate pair once.
    minLength: typeof minLength === "number" ? Math.ceil(minLength / 2) : undefined,
    pattern: PLAIN_FORMATS.includes(format) && !/\(\?[^:]/.test(String(pattern)) ? pattern : undefined,
  };
}

export function pinned(schema: JsonSchema, form: JsonSchema): JsonSchema {
  return JSON.stringify(form) === "{}" ? schema : { ...schema, [STORED_AS]: form };
}

/** The text of the schema as earlier releases of the client have derived it. */
export function unpinned(schema: JsonSchema): string {
  return JSON.stringify(schema, (key, value) => (key === STORED_AS ? undefined : value));
}
