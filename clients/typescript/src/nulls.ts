// Reads the null that other languages store for a field without a value.

import type { JsonSchema } from "./json-schema.js";
import { bareTransformOf, hasChosenValue, layoutOf, listedValuesOf } from "./layout.js";
import { Probe, type Reading, syncOnly } from "./probe.js";
import { remembered } from "./remembered.js";
import type { Schema } from "./schema-parts.js";
import { isObject } from "./stored.js";
import { STORED_AS } from "./stored-forms.js";

/** What a schema makes of null. `missing`: it would refuse or coerce null, but lets the field be `undefined`. */
type Verdict = "taken" | "missing" | "refused";

/** Removes each null that stands for a missing optional field, as it does for a node. Adds their paths to `removed`. */
export function settleNulls(schema: Schema, data: unknown, removed?: string[][]): void {
  if (Array.isArray(data) || isObject(data)) placeOf(schema).settle(data as Record<string, unknown>, removed);
}

/** All places that only this schema describes are alike, such as the elements of an array. */
const placeOf = remembered((schema: Schema) => new Place([schema]));

/** The stored name, and then the former ones, of the field at a dotted path of the code. */
type NamesOf = (path: string, key: string) => readonly [string, ...string[]];

/** Lets a derived schema take each null that `settleNulls` removes. Otherwise a strict boundary would refuse it. */
export function admitNulls(derived: JsonSchema, schema: Schema, namesOf: NamesOf, parent = ""): void {
  const branches = [derived.anyOf, derived.allOf].flat().filter(isObject);
  for (const branch of branches) admitNulls(branch, schema, namesOf, parent);
  const shapes = alternativesOf(schema);
  for (const [keyword, isElement] of [
    ["items", true],
    ["additionalProperties", false],
  ] as const) {
    const described = derived[keyword];
    const parts = shapes.flatMap((shape) => partOf(shape, "", isElement) ?? []);
    if (isObject(described)) for (const part of parts) admitNulls(described, part, namesOf, parent);
  }
  for (const [key, field] of shapes.flatMap((shape) => Object.entries(fieldsOf(shape)))) {
    const path = parent ? `${parent}.${key}` : key;
    const [name] = namesOf(path, key);
    const described: unknown = Object(derived.properties)[name];
    if (!isObject(described)) continue;
    admitNulls(described, field, namesOf, path);
    if (verdictOf(field) === "missing" && ![derived.required].flat().includes(name)) addNull(described);
  }
}

function addNull(described: JsonSchema): void {
  const { type, anyOf, [STORED_AS]: form } = described;
  if (type) described.type = [...new Set([type, "null"].flat())];
  if (Array.isArray(described.enum)) described.enum = [...new Set([...described.enum, null])];
  if (Array.isArray(anyOf) && !anyOf.some((branch) => branch.type === "null")) anyOf.push({ type: "null" });
  if (isObject(form) && form.type) form.type = [...new Set([form.type, "null"].flat())];
}

/** The schemas that may describe one place in the data. What follows from them is worked out once, because every event may have a null. */
class Place {
  readonly #shapes: Schema[];
  readonly #fields = new Map<string, Place>();
  #isMissing: boolean | undefined;

  constructor(readonly schemas: Schema[]) {
    this.#shapes = schemas.flatMap(alternativesOf);
  }

  /** `data` is an object or an array. */
  settle(data: Record<string, unknown>, removed?: string[][]): void {
    const shapes = this.#shapes.length > 1 ? this.#shapes.filter((shape) => mayDescribe(shape, data)) : this.#shapes;
    if (shapes.length === 0) return;
    const isArray = Array.isArray(data);
    if (isArray && !data.some((element) => typeof element === "object")) return;
    for (const key of Object.keys(data)) {
      const value = data[key];
      if (typeof value !== "object") continue;
      const inner = this.#below(shapes, key, isArray);
      if (value === null) {
        if (isArray) continue;
        inner.#isMissing ??= isMissing(inner.schemas);
        if (!inner.#isMissing) continue;
        delete data[key];
        removed?.push([key]);
      } else if (Array.isArray(value) || isObject(value)) {
        const removedBelow: string[][] | undefined = removed && [];
        inner.settle(value as Record<string, unknown>, removedBelow);
        for (const path of removedBelow ?? []) removed?.push([key, ...path]);
      }
    }
  }

  /** Only the declared fields of a single shape are remembered, since data may have any number of other keys. */
  #below(shapes: Schema[], key: string, isElement: boolean): Place {
    const known = isElement ? undefined : this.#fields.get(key);
    if (known) return known;
    const parts = shapes.map((shape) => partOf(shape, key, isElement)).filter((part) => part !== undefined);
    const place = parts.length === 1 ? placeOf(parts[0] as Schema) : new Place(parts);
    const [only] = this.#shapes;
    const isDeclared = !isElement && only && this.#shapes.length === 1 && Object.hasOwn(fieldsOf(only), key);
    if (isDeclared) this.#fields.set(key, place);
    return place;
  }
}

/** Whether a null in a field with these schemas stands for a missing field. */
function isMissing(schemas: Schema[]): boolean {
  const all = schemas.map(verdictOf);
  // A union takes its first option that accepts the value.
  const taker = all.indexOf("taken");
  if (taker >= 0 && !schemas.slice(0, taker).some(coercesNull)) return false;
  return all.includes("missing");
}

const verdictOf = remembered((schema: Schema): Verdict => {
  const transform = bareTransformOf(schema);
  const throwsOnNull = transform !== undefined && read(transform, null) === "rejected";
  if (!coercesNull(schema) && read(schema, null) !== "rejected" && !throwsOnNull) return "taken";
  const missing = read(schema, undefined);
  return typeof missing === "object" && (missing.value === undefined || hasChosenValue(schema)) ? "missing" : "refused";
});

function read(schema: Schema, stored: unknown): Reading {
  return syncOnly(new Probe(schema, []).read(stored));
}

/** Whether a null reaches a `z.coerce`, or a conversion of Valibot. */
function coercesNull(schema: Schema): boolean {
  const layout = layoutOf(schema);
  switch (layout.kind) {
    case "coercion":
      return true;
    case "shared":
      return layout.parts.some(coercesNull);
    case "pipe": {
      const coercing = layout.steps.findIndex(coercesNull);
      return coercing >= 0 && layout.steps.slice(0, coercing).every(passesNull);
    }
    case "union": {
      const taker = layout.options.find((option) => read(option, null) !== "rejected");
      return taker !== undefined && coercesNull(taker);
    }
    default:
      return false;
  }
}

function passesNull(schema: Schema): boolean {
  const reading = read(schema, null);
  return typeof reading === "object" && reading.value === null;
}

/** The schemas that get the stored data as it is: without their wrappers, and each part of a union or intersection by itself. */
function alternativesOf(schema: Schema): Schema[] {
  const layout = layoutOf(schema);
  switch (layout.kind) {
    case "nullable":
      return alternativesOf(layout.inner);
    case "shared":
      return layout.parts.flatMap(alternativesOf);
    case "union":
      return layout.options.flatMap(alternativesOf);
    case "pipe": {
      const deciding = layout.steps.find((step) => !takesAnything(step));
      return deciding ? alternativesOf(deciding) : [schema];
    }
    default:
      return [schema];
  }
}

/** Whether the schema hands on all data as it is. */
function takesAnything(schema: Schema): boolean {
  const layout = layoutOf(schema);
  if (layout.kind === "opaque") return schema.type === "any" || schema.type === "unknown";
  if (layout.kind !== "collection" || Object.keys(layout.named).length > 0) return false;
  return layout.rest !== undefined && layoutOf(layout.rest).kind === "opaque" && takesAnything(layout.rest);
}

/** False for an option of a union that lists other values for a field, or requires one that is missing. */
function mayDescribe(shape: Schema, data: object): boolean {
  return Object.entries(fieldsOf(shape)).every(([key, field]) => {
    const value = Object(data)[key];
    if (value === undefined) return mayBeMissing(field);
    return value === null || (listedValuesOf(field)?.includes(value) ?? true);
  });
}

/** Any wrapper counts, because `exactOptional` refuses `undefined`. */
const mayBeMissing = remembered((field: Schema): boolean => {
  const layout = layoutOf(field);
  if (layout.kind === "pipe") return mayBeMissing(layout.steps[0] as Schema);
  return layout.kind === "shared" || layout.kind === "nullable" || read(field, undefined) !== "rejected";
});

function fieldsOf(shape: Schema): Record<string, Schema> {
  const layout = layoutOf(shape);
  return layout.kind === "collection" && !layout.isList ? layout.named : {};
}

/** The schema of an element, a field or a value of a record. */
function partOf(shape: Schema, key: string, isElement: boolean): Schema | undefined {
  const layout = layoutOf(shape);
  if (layout.kind !== "collection" || layout.isList !== isElement) return undefined;
  return Object.hasOwn(layout.named, key) ? layout.named[key] : layout.rest;
}
