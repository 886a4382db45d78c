// What the schema of an event type makes of one field, perhaps a nested one.

import { isDeepStrictEqual } from "node:util";
import { Probe, type Reading, SAMPLES, syncOnly } from "./probe.js";
import { objectsOf, otherKeysOf, type Schema } from "./schema-parts.js";
import { type Kind, storedForm, storedKind, valuesAt } from "./stored.js";

/** A default that lies within this time of now is taken for one that the clock gives. */
const CLOCK_RANGE_MS = 2 * 86_400_000;

/** Why a node cannot check a comparison. */
export class Untranslatable extends Error {}

/** No value of the field satisfies the comparison. */
export class NeverMatches extends Untranslatable {}

/**
 * The stored forms of the field's values when a step has none. `fresh` is a default that no caller can know, such as a
 * random id, and `varying` any other that is no constant.
 */
export type Vacant = unknown[] | "fresh" | "varying" | "unknown";

export interface Step {
  /** Its name in the schema. */
  key: string;
  /** The stored name, and then the former ones. */
  names: readonly string[];
  probe: Probe;
  isInArray: boolean;
  /** False if a union has an object without this key. */
  isInAllObjects: boolean;
}

export class StoredField {
  /** The JSON types that its values, or their elements, are saved as. Empty if they are unknown, or any. */
  readonly kinds: ReadonlySet<Kind>;
  readonly isArray: boolean;
  readonly choices: unknown[] | undefined;
  /** By depth: what a missing value and null decode to. */
  readonly vacant: Vacant[][] = [];
  /** By depth: the same, where the schema answers only later. */
  readonly later: (Promise<Vacant | undefined> | undefined)[] = [];
  /** By depth: whether a value may be `{}`, `[]` or the like, which a node takes for none. */
  readonly mayBeEmpty: boolean[] = [];
  /** Its schema changes values each time it reads them, so nothing that is stored equals what is decoded. */
  readonly isUnstable: boolean;
  /** All places where it may be stored. */
  readonly storedKeys: string[][];
  readonly leaf: Probe;

  constructor(readonly steps: readonly Step[]) {
    this.leaf = (steps.at(-1) as Step).probe;
    if (this.leaf.isUnreachable()) throw new NeverMatches("it is not stored by itself; compare the whole value");
    this.isArray = Array.isArray(valueIn(this.leaf.read([]))) && typeof valueIn(this.leaf.read("a")) !== "string";
    this.storedKeys = steps.reduce<string[][]>(
      (above, { names }) => above.flatMap((keys) => names.map((name) => [...keys, name])),
      [[]],
    );
    this.choices = this.leaf.choices();
    const saved = [...(this.choices ?? SAMPLES)].flatMap((sample) => this.saved(sample) ?? []);
    const kinds = new Set(saved.map(storedKind).filter((kind) => kind !== "null"));
    this.kinds = kinds.size > 2 ? new Set() : kinds;
    this.isUnstable = saved.length > 0 && saved.every((one) => !isDeepStrictEqual(this.saved(one), [one]));
    for (const [depth, { probe }] of steps.entries()) {
      this.vacant[depth] = [undefined, null].flatMap((stored) => this.vacantAt(depth, stored));
      this.mayBeEmpty[depth] = Array.isArray(valueIn(probe.read([]))) || this.takesVacantObject(probe);
    }
  }

  /** How a stored value would be saved after it was decoded. Nothing if it is rejected, or if that is not known. */
  saved(stored: unknown): unknown[] | undefined {
    return savedOf(syncOnly(this.readOne(stored)));
  }

  /** As `saved`, but a promise if the schema is asynchronous. */
  savedEventually(stored: unknown): unknown[] | undefined | Promise<unknown[] | undefined> {
    const reading = this.readOne(stored);
    return reading instanceof Promise ? reading.then(savedOf) : savedOf(reading);
  }

  /** The fields that decide whether two of its objects are equal. Nothing if it may have any. */
  keysBelow(): string[] | undefined {
    const [object, ...others] = (this.leaf.keys.length === 0 && objectsOf(this.leaf.schema)) || [];
    if (!object || others.length > 0 || object.isInArray || otherKeysOf(object.schema)) return undefined;
    return Object.keys(object.fields);
  }

  /** Reads a stored value of the field, or one element if it is an array. */
  private readOne(stored: unknown): Reading | Promise<Reading> {
    return this.leaf.read(this.isArray ? [stored] : stored);
  }

  private takesVacantObject(probe: Probe): boolean {
    const reading = syncOnly(probe.read({}));
    // A schema that coerces, or has a fallback, makes something else of it.
    const isOther = typeof reading === "object" && storedKind(reading.value) !== "object";
    return !isOther && !(Object(reading).value instanceof Date) && probe.takesVacantObject();
  }

  private vacantAt(depth: number, stored: undefined | null): Vacant[] {
    const { probe } = this.steps[depth] as Step;
    const below = this.steps.slice(depth + 1).map(({ key }) => key);
    const vacantOf = (reading: Reading, again: Reading): Vacant | undefined => {
      if (typeof reading === "string") return reading === "unknown" ? reading : undefined;
      const [values, others] = [reading, again].map((one) => valuesAt(Object(one).value, below).flatMap(savedForms));
      const age = Math.min(...(values as unknown[]).map(ageOf));
      if (isDeepStrictEqual(values, others) && age > CLOCK_RANGE_MS) return values;
      const isTime = typeof values?.[0] === "string" ? age < 1000 : Math.abs(Number(values?.[0]) - Date.now()) < 1000;
      return isTime || (typeof values?.[0] === "string" && age > CLOCK_RANGE_MS) ? "fresh" : "varying";
    };
    const reading = probe.read(stored);
    if (reading instanceof Promise) {
      if (stored === undefined) this.later[depth] = reading.then((one) => vacantOf(one, one)).catch(() => undefined);
      return [];
    }
    if (stored === null && isCoerced(reading, probe)) return [];
    const vacant = vacantOf(reading, syncOnly(probe.read(stored)));
    return vacant ? [vacant] : [];
  }
}

/** A key may have dots itself. */
export function keysOf(schema: Schema | undefined, path: string): string[] {
  const fields = Object.assign({}, ...((schema && objectsOf(schema)) ?? []).map(({ fields }) => fields));
  const first = Object.keys(fields).find((key) => `${path}.`.startsWith(`${key}.`)) ?? path.replace(/\..*/s, "");
  return first === path ? [path] : [first, ...keysOf(fields[first], path.slice(first.length + 1))];
}

/** There are several if a union of objects lies on the way, and none if the schema has no such field. */
export function storedFields(
  schema: Schema,
  keys: string[],
  namesOf: (path: string, key: string) => readonly string[],
) {
  function chains(owner: Probe | undefined, depth: number, wasInArray: boolean): Step[][] {
    const key = keys[depth];
    if (key === undefined) return [[]];
    const names = namesOf(keys.slice(0, depth + 1).join("."), key);
    const within = owner?.schema ?? schema;
    const objects = owner?.keys.length ? undefined : objectsOf(within);
    const children = objects?.flatMap(({ schema, fields, isInArray }) => {
      if (Object.hasOwn(fields, key))
        return { probe: new Probe(fields[key] as Schema, [], { schema, key }), isInArray };
      const others = otherKeysOf(schema);
      return others ? { probe: new Probe(others, [], { schema, key }), isInArray } : [];
    });
    const isInAllObjects = children?.length === objects?.length;
    return (children ?? [hiddenChild(within, owner?.keys ?? [], key)]).flatMap(({ probe, isInArray }) => {
      const step = { key, names, probe, isInArray: wasInArray || isInArray, isInAllObjects };
      return chains(probe, depth + 1, step.isInArray).map((rest) => [step, ...rest]);
    });
  }
  return chains(undefined, 0, false).map((steps) => new StoredField(steps));
}

/** Where the parent takes no object, it may take an array of them. */
function hiddenChild(schema: Schema, parent: readonly PropertyKey[], key: string) {
  const [plain, listed] = [new Probe(schema, [...parent, key]), new Probe(schema, [...parent, 0, key])];
  const isInArray = plain.isUnreachable() && !listed.isUnreachable();
  return { probe: isInArray ? listed : plain, isInArray };
}

/** The stored form of what was read, or of its elements. Nothing if there is none. */
function savedOf(reading: Reading): unknown[] | undefined {
  const forms = typeof reading === "string" ? [] : savedForms(reading.value);
  return forms.length > 0 ? forms.flat() : undefined;
}

/** None for what cannot be saved, such as the invalid Date that a transformation makes of nothing. */
function savedForms(value: unknown): unknown[] {
  try {
    return [storedForm(value)];
  } catch {
    return [];
  }
}

function valueIn(reading: Reading | Promise<Reading>): unknown {
  return Object(syncOnly(reading)).value;
}

/** `z.coerce` makes 1970, 0 or "null" of null. Such an event is never saved, and must not cost each query an alternative. */
function isCoerced(reading: Reading, probe: Probe): boolean {
  if (typeof reading === "string" || reading.value === null || reading.value === undefined) return false;
  if (typeof reading.value === "boolean") return typeof valueIn(probe.read("a")) === "boolean";
  return reading.value === "null" || isDeepStrictEqual(reading, syncOnly(probe.read(false)));
}

/** How far from now it is as a time, or as milliseconds or seconds since 1970. */
function ageOf(stored: unknown): number {
  const isTime = typeof stored === "string" && /^\d{4}-\d\d-\d\d/.test(stored);
  const times = typeof stored === "number" ? [stored, stored * 1000] : isTime ? [Date.parse(stored)] : [];
  return Math.min(...times.filter(Number.isFinite).map((time) => Math.abs(time - Date.now())));
}
