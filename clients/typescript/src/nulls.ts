// Reads the null that other languages store for a field without a value.

import type { JsonSchema } from "./json-schema.js";
import { CONVERSIONS } from "./layout.js";
import { Probe, syncOnly } from "./probe.js";
import { choicesOf, type ObjectPart, type Schema } from "./schema-parts.js";
import { isObject } from "./stored.js";
import { STORED_AS } from "./stored-forms.js";

/** What a schema makes of null. `missing`: it would refuse or coerce null, but lets the field be `undefined`. */
type Verdict = "taken" | "missing" | "refused";

/** How Zod and Valibot expose the parts of a schema. */
interface Parts extends Schema {
  def?: Schema["def"] & {
    type?: string;
    coerce?: boolean;
    in?: Parts;
    out?: Parts;
    valueType?: Parts;
    items?: Parts[];
    options?: Parts[];
    values?: unknown[];
    entries?: object;
    rest?: Parts;
    element?: Parts;
    transform?: unknown;
  };
  value?: unknown;
}

const verdicts = new WeakMap<Schema, Verdict>();
const places = new WeakMap<Schema, Place>();
const optionals = new WeakMap<Schema, boolean>();

/** Removes each null that stands for a missing optional field, as it does for a node. */
export function settleNulls(schema: Schema, data: unknown): void {
  if (Array.isArray(data) || isObject(data)) placeOf(schema).settle(data as Record<string, unknown>);
}

/** All places that only this schema describes are alike, such as the elements of an array. */
function placeOf(schema: Schema): Place {
  let place = places.get(schema);
  if (!place) {
    place = new Place([schema]);
    places.set(schema, place);
  }
  return place;
}

/** The stored name, and then the former ones, of the field at a dotted path of the code. */
type NamesOf = (path: string, key: string) => readonly [string, ...string[]];

/** Lets a derived schema take each null that `settleNulls` removes. Otherwise a strict boundary would refuse it. */
export function admitNulls(derived: JsonSchema, schema: Schema, namesOf: NamesOf, parent = ""): void {
  for (const branch of Array.isArray(derived.anyOf) ? derived.anyOf : []) admitNulls(branch, schema, namesOf, parent);
  const shapes = alternativesOf(schema);
  for (const [keyword, isElement] of [
    ["items", true],
    ["additionalProperties", false],
  ] as const) {
    const described = derived[keyword];
    const parts = shapes.flatMap((shape) => partOf(shape, "", isElement) ?? []);
    if (isObject(described)) for (const part of parts) admitNulls(described, part, namesOf, parent);
  }
  for (const [key, field] of shapes.flatMap((shape) => Object.entries(fieldsOf(shape) ?? {}))) {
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
  settle(data: Record<string, unknown>): void {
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
        if (inner.#isMissing) delete data[key];
      } else if (Array.isArray(value) || isObject(value)) inner.settle(value as Record<string, unknown>);
    }
  }

  /** Only the declared fields of a single shape are remembered, since data may have any number of other keys. */
  #below(shapes: Schema[], key: string, isElement: boolean): Place {
    const known = isElement ? undefined : this.#fields.get(key);
    if (known) return known;
    const parts = shapes.map((shape) => partOf(shape, key, isElement)).filter((part) => part !== undefined);
    const place = parts.length === 1 ? placeOf(parts[0] as Schema) : new Place(parts);
    const [only] = this.#shapes;
    const isDeclared = !isElement && only && this.#shapes.length === 1 && Object.hasOwn(fieldsOf(only) ?? {}, key);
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

function verdictOf(schema: Schema): Verdict {
  let verdict = verdicts.get(schema);
  if (!verdict) {
    const read = (stored: unknown) => syncOnly(new Probe(schema, []).read(stored));
    const isCoerced = coercesNull(schema);
    const missing = read(undefined);
    if (!isCoerced && read(null) !== "rejected" && !throwsOnNull(schema)) verdict = "taken";
    else if (typeof missing === "object" && (missing.value === undefined || hasFallback(schema))) verdict = "missing";
    else verdict = "refused";
    verdicts.set(schema, verdict);
  }
  return verdict;
}

/** Whether a null reaches a transformation that throws. Zod turns that into a promise, so it is run by itself. */
function throwsOnNull(schema: Schema): boolean {
  const { def } = schema as Parts;
  if (def?.type === "optional" || def?.type === "readonly") return throwsOnNull(def.innerType as Schema);
  if (def?.type !== "transform") return false;
  try {
    const result = (def as { transform?: (value: null, context: object) => unknown }).transform?.(null, {
      issues: [],
      addIssue() {},
    });
    if (result instanceof Promise) result.catch(() => {});
    return false;
  } catch {
    return true;
  }
}

/** Whether a null reaches a `z.coerce`, or a conversion of Valibot. */
function coercesNull(schema: Schema): boolean {
  const { def, type } = schema as Parts;
  if (def?.coerce || convertsNull(schema)) return true;
  if (def?.type === "nullable" || type === "nullable" || type === "nullish") return false;
  const inner = inputOf(schema);
  if (inner && def?.out && coercesNull(def.out) && passesNull(inner)) return true;
  if (inner) return coercesNull(inner);
  // A union takes its first option that accepts the value.
  const first = def?.type === "union" && def.options?.find((one) => new Probe(one, []).read(null) !== "rejected");
  return first ? coercesNull(first) : false;
}

/** Whether it is a pipe of Valibot whose first schema hands a null to a conversion. */
function convertsNull({ pipe }: Schema): boolean {
  if (!Array.isArray(pipe)) return false;
  const [first, ...steps] = pipe;
  const next = steps.find(({ kind }) => kind !== "validation" && kind !== "metadata");
  return CONVERSIONS.includes(next?.type) && passesNull(first);
}

function passesNull(schema: Schema): boolean {
  const reading = syncOnly(new Probe(schema, []).read(null));
  return typeof reading === "object" && reading.value === null;
}

/** With `catch`, the application has chosen a value for whatever cannot be read. */
function hasFallback({ def }: Parts): boolean {
  return def?.type === "catch";
}

/** The schema that gets the input first, within a wrapper or a transformation. */
function inputOf(schema: Schema): Schema | undefined {
  const { def, wrapped } = schema as Parts;
  return (wrapped ?? def?.innerType ?? def?.in) as Schema | undefined;
}

/** The second step of a pipe of Zod, if the first one hands on all data as it is. A codec changes it in between. */
function decidingStepOf({ def }: Parts): Schema | undefined {
  if (!def?.in || def.transform) return undefined;
  const hasFields = Object.keys(fieldsOf(def.in) ?? {}).length > 0;
  const ofAllValues = (def.in.def?.catchall ?? def.in) as Schema;
  const takesAnything = ofAllValues.type === "any" || ofAllValues.type === "unknown";
  return takesAnything && !hasFields ? def.out : undefined;
}

/** The schemas without their wrappers, and each option of a union by itself. */
function alternativesOf(schema: Schema): Schema[] {
  const inner = decidingStepOf(schema) ?? inputOf(schema);
  if (inner) return alternativesOf(inner);
  const isUnion = Array.isArray(schema.options) && !choicesOf(schema);
  const options = isUnion ? (schema.options as Schema[]) : (schema as Parts).def?.options;
  return options ? options.flatMap(alternativesOf) : [schema];
}

/** False for an option of a union that lists other values for a field, or requires one that is missing. */
function mayDescribe(shape: Schema, data: object): boolean {
  return Object.entries(fieldsOf(shape) ?? {}).every(([key, field]) => {
    const value = Object(data)[key];
    if (value === undefined) return mayBeMissing(field);
    return value === null || (listedValuesOf(field)?.includes(value) ?? true);
  });
}

/** The values of a literal or an enum. Zod 4.0 and zod/mini have them only in the definition. */
function listedValuesOf(field: Parts): unknown[] | undefined {
  const { def, type } = field;
  if (def?.type === "literal") return def.values;
  if (def?.type === "enum") return Object.values(def.entries ?? {});
  return type === "literal" || type === "enum" || type === "picklist" ? choicesOf(field) : undefined;
}

function mayBeMissing(field: Schema): boolean {
  let known = optionals.get(field);
  if (known === undefined) {
    const isWrapped = inputOf(field) !== undefined;
    known = isWrapped || syncOnly(new Probe(field, []).read(undefined)) !== "rejected";
    optionals.set(field, known);
  }
  return known;
}

function fieldsOf({ shape, entries }: Schema): ObjectPart["fields"] | undefined {
  return (shape ?? entries) as ObjectPart["fields"] | undefined;
}

/** The schema of an element, a field or a value of a record. */
function partOf(shape: Schema, key: string, isElement: boolean): Schema | undefined {
  const { def, element, item, rest, value, type } = shape as Parts;
  if (isElement)
    return (def?.items?.[Number(key)] ?? def?.rest ?? def?.element ?? element ?? item) as Schema | undefined;
  const fields = fieldsOf(shape);
  if (fields && Object.hasOwn(fields, key)) return fields[key];
  const isRecord = (def?.type ?? type) === "record";
  return (isRecord ? (def?.valueType ?? value) : (rest ?? def?.catchall)) as Schema | undefined;
}
