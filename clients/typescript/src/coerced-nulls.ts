// Finds the nulls that a schema would turn into 1970, 0, false or "null", or for which a union would take another option.
//
// The decoded value does not tell whether the application has chosen its 0, so the data is followed through the parts
// of the schema beforehand. That search yields no value: a reader's value always comes from the schema itself.

import { type Collection, hasChosenValue, type Layout, layoutOf, type Union } from "./layout.js";
import { settleNulls } from "./nulls.js";
import { Probe, resultOf, syncOnly } from "./probe.js";
import { remembered } from "./remembered.js";
import type { Schema } from "./schema-parts.js";

/** Tells a null from the same letters in a text, unless that text looks like JSON. */
const NULL_IN_JSON = /null\s*(?:[,\]}]|$)/;

/** A recursive schema may make new parts for ever. One with more than these is assumed to have a coercion. */
const PARTS_MAX = 1000;

/** Of one union. An option may accept any discriminator. */
const TAGS_MAX = 256;

interface Place {
  path: string[];
  /** The schema that decides what happens if the value at the path is missing. */
  field: Schema;
}

interface CoercedNull {
  path: string[];
  /** As in `Place`. Nothing if the field is known to be optional. */
  field?: Schema;
  coercion: string;
}

/** Removes from `data` each null that an optional field would coerce, and throws if any other would be coerced. */
export function refuseCoercedNulls(schema: Schema, data: unknown, hasRemoved = false): void | Promise<void> {
  if (!mayCoerce(schema)) return;
  const settle = (found: CoercedNull[]): void | Promise<void> => {
    if (found.length === 0) return;
    // Both sides of an intersection may find the same null, so nothing is removed before all are checked.
    const parents = found.map((one) => parentIfMissing(data, one));
    for (const [index, { path }] of found.entries()) delete parents[index]?.[path.at(-1) as string];
    return refuseCoercedNulls(schema, data, true);
  };
  // A function of the application may put a removed null back, so a further search skips nothing.
  const found = new Search(hasRemoved ? () => true : mayHoldNull).run(schema, data);
  return found instanceof Promise ? found.then(settle) : settle(found);
}

/** The object in `data` that has this null, which stands for a missing field. Throws if it does not. */
function parentIfMissing(data: unknown, { path, field, coercion }: CoercedNull): Record<string, unknown> {
  const parent = path.slice(0, -1).reduce((value, key) => Object(value)[key], data);
  if (isPlainObject(parent) && path.length > 0 && parent[path.at(-1) as string] === null) {
    if (!field) return parent;
    const missing = syncOnly(new Probe(field, []).read(undefined));
    if (hasChosenValue(field) || (typeof missing === "object" && missing.value === undefined)) return parent;
  }
  const name = path.join(".") || "data";
  throw new TypeError(`${name}: is null, which ${coercion} would turn into another value: make it nullable`);
}

class Search {
  readonly #found: CoercedNull[] = [];
  /** The branches that wait for an asynchronous part of the schema. */
  readonly #pending: Promise<void>[] = [];

  constructor(private readonly isSuspect: (value: unknown) => boolean) {}

  run(schema: Schema, data: unknown): CoercedNull[] | Promise<CoercedNull[]> {
    this.#visit(schema, data, { path: [], field: schema });
    return this.#pending.length > 0 ? this.#finish() : this.#found;
  }

  async #finish(): Promise<CoercedNull[]> {
    while (this.#pending.length > 0) await Promise.all(this.#pending.splice(0));
    return this.#found;
  }

  #visit(schema: Schema, value: unknown, outer: Place): void {
    if (value === undefined || !mayCoerce(schema)) return;
    const place = value === null && hasChosenValue(schema) ? { ...outer, field: schema } : outer;
    const layout = layoutOf(schema);
    switch (layout.kind) {
      case "coercion":
        if (value === null) this.#found.push({ ...place, coercion: layout.name });
        break;
      case "nullable":
        if (value !== null) this.#visit(layout.inner, value, place);
        break;
      case "shared":
        for (const part of layout.parts) this.#visit(part, value, place);
        break;
      case "collection":
        this.#visitMembers(layout, value, place);
        break;
      // The remaining kinds run code of the application, which is spared the values without a null.
      case "pipe":
        if (this.isSuspect(value)) this.#visitSteps(layout.steps, value, place);
        break;
      case "union":
        if (this.isSuspect(value)) this.#visitUnion(schema, layout, value, place);
        break;
      case "chosen":
        if (this.isSuspect(value)) this.#after(layout.choose(value), (inner) => this.#visit(inner, value, place));
        break;
    }
  }

  #visitMembers(layout: Collection, value: unknown, { path }: Place): void {
    const { named, rest } = layout;
    const members = rest && mayCoerce(rest) ? membersOf(value) : coercingMembersOf(layout, value);
    for (const [key, member] of members) {
      const field = Object.hasOwn(named, key) ? named[key] : rest;
      if (field && mayCoerce(field)) this.#visit(field, member, { path: [...path, key], field });
    }
  }

  #visitSteps([step, ...later]: Schema[], value: unknown, place: Place): void {
    if (!step) return;
    this.#visit(step, value, place);
    if (!later.some(mayCoerce)) return;
    this.#after(resultOf(step, copyOf(value)), (result) => {
      if (!result.issues) this.#visitSteps(later, result.value, place);
    });
  }

  #visitUnion(schema: Schema, union: Union, value: unknown, place: Place): void {
    const { options, discriminator } = union;
    if (discriminator === undefined) {
      // Behind a function of the application, an optional field still has its null. Its option would lose to a laxer one.
      const missing: string[][] = [];
      settleNulls(schema, copyOf(value), missing);
      for (const path of missing) this.#found.push({ path: [...place.path, ...path], coercion: "a union" });
      if (missing.length === 0) this.#visitFirstAccepting(options, value, place);
      return;
    }
    const candidates = candidatesOf(union, discriminator, value);
    if (candidates.length === 1) this.#visit(candidates[0] as Schema, value, place);
    else this.#visitFirstAccepting(candidates, value, place);
  }

  #visitFirstAccepting(options: Schema[], value: unknown, place: Place): void {
    const [option, ...later] = options;
    if (!option || !options.some(mayCoerce)) return;
    this.#after(resultOf(option, copyOf(value)), ({ issues }) => {
      if (issues) this.#visitFirstAccepting(later, value, place);
      else this.#visit(option, value, place);
    });
  }

  #after<T>(value: T | Promise<T>, next: (value: T) => void): void {
    if (!(value instanceof Promise)) {
      next(value);
      return;
    }
    const branch = value.then(next);
    // It may fail before `#finish` gets to it, which must not count as an unhandled rejection.
    branch.catch(() => {});
    this.#pending.push(branch);
  }
}

/** The named members that may reach a coercion. Most objects have few of them, so their other members are not listed. */
function coercingMembersOf(layout: Collection, value: unknown): [string, unknown][] {
  if (typeof value !== "object" || value === null) return [];
  return coercingKeysOf(layout).map((key) => [key, Object(value)[key]]);
}

const coercingKeysOf = remembered(({ named }: Collection) =>
  Object.entries(named).flatMap(([key, field]) => (mayCoerce(field) ? [key] : [])),
);

const soleOptionsOf = remembered((_: Union) => new Map<unknown, Schema>());

/** The options that may accept the value. Trying them is slow, so a discriminator that picks one option is remembered. */
function candidatesOf(union: Union, discriminator: string, value: unknown): Schema[] {
  const known = soleOptionsOf(union);
  const tag: unknown = Object(value)[discriminator];
  const sole = known.get(tag);
  if (sole) return [sole];
  const candidates = union.options.filter((option) => mayAccept(option, discriminator, value));
  if (candidates.length === 1 && known.size < TAGS_MAX) known.set(tag, candidates[0] as Schema);
  return candidates;
}

/** False for an option of a discriminated union that refuses the discriminator of the value. */
function mayAccept(option: Schema, discriminator: string, value: unknown): boolean {
  const layout = layoutOf(option);
  const field = layout.kind === "collection" && layout.named[discriminator];
  return !field || syncOnly(new Probe(field, []).read(Object(value)[discriminator])) !== "rejected";
}

/** Whether there may be a coercion, or a union that chooses among objects by trying them, at any depth of the schema. */
const mayCoerce = remembered((schema: Schema): boolean => {
  const reached = new Set([schema]);
  for (const one of reached) {
    const layout = layoutOf(one);
    if (layout.kind === "coercion" || layout.kind === "chosen" || reached.size > PARTS_MAX) return true;
    if (triesObjects(layout)) return true;
    for (const part of partsOf(layout)) reached.add(part);
  }
  return false;
});

function triesObjects(layout: Layout): boolean {
  if (layout.kind !== "union" || layout.discriminator !== undefined) return false;
  return layout.options.some((option) => layoutOf(option).kind !== "opaque");
}

function partsOf(layout: Layout): Schema[] {
  switch (layout.kind) {
    case "collection":
      return Object.values(layout.named).concat(layout.rest ?? []);
    case "union":
      return layout.options;
    case "shared":
      return layout.parts;
    case "nullable":
      return [layout.inner];
    case "pipe":
      return layout.steps;
    default:
      return [];
  }
}

/** A text counts if it may be JSON with a null, since a step of the schema may parse it. */
function mayHoldNull(value: unknown): boolean {
  const reached = new Set([value]);
  for (const one of reached) {
    if (one === null || (typeof one === "string" && NULL_IN_JSON.test(one))) return true;
    for (const [, member] of membersOf(one)) reached.add(member);
  }
  return false;
}

function membersOf(value: unknown): [string, unknown][] {
  if (typeof value !== "object" || value === null) return [];
  if (value instanceof Map) return [...value].map(([key, member]) => [String(key), member]);
  return Object.entries(value instanceof Set ? [...value] : value);
}

/** A function of the application may change its input, so it gets a copy of all arrays and plain objects. */
function copyOf(value: unknown, copies = new Map<unknown, object>()): unknown {
  if (!Array.isArray(value) && !isPlainObject(value)) return value;
  const known = copies.get(value);
  if (known) return known;
  const copy: Record<string, unknown> = Object(Array.isArray(value) ? [...value] : { ...value });
  copies.set(value, copy);
  for (const key of Object.keys(copy)) copy[key] = copyOf(copy[key], copies);
  return copy;
}

function isPlainObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && [Object.prototype, null].includes(Object.getPrototypeOf(value));
}
