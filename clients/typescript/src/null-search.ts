// Finds the nulls that a schema does not take as they are: those of optional fields, and those that it would turn into
// 1970, 0, false or "null".
//
// The decoded value does not tell whether the application has chosen its 0, so the data is followed through the parts
// of the schema beforehand. That search yields no value: a reader's value always comes from the schema itself.

import { andThen, type Eventually, joined } from "./eventually.js";
import {
  bareTransformOf,
  type Collection,
  hasChosenValue,
  type Layout,
  layoutOf,
  missingValueOf,
  partsOf,
  type Union,
} from "./layout.js";
import { copyOf, holds, isOrSpellsNull, isRemovable, membersOf, type Path, withoutNulls } from "./null-data.js";
import { Probe, pathOf, type Reading, resultOf, syncOnly } from "./probe.js";
import { remembered } from "./remembered.js";
import type { Schema } from "./schema-parts.js";
import { reads, readsAsMuch } from "./shapes.js";

/** A recursive schema may make new parts for ever. One with more than these is always searched. */
const PARTS_MAX = 1000;

/** Of one union. An option may accept any discriminator. */
const TAGS_MAX = 256;

export interface FoundNull {
  /** From the value that was searched. */
  path: Path;
  /** It stands for a missing field. Otherwise it would be coerced, or its field has a default. */
  isMissing: boolean;
  /** What would turn it into another value. Without one, its field refuses it. */
  coercion?: string;
}

type Found = Eventually<FoundNull[]>;

/** An option of a union that accepts the data once these nulls are dealt with. */
interface Match {
  option: Schema;
  found: FoundNull[];
  laterOptions: Schema[];
}

export class NullSearch {
  /** Whether the result depends on an option of a union or on a function of the application. */
  hasRunSchema = false;
  /** The options of a recursive union share their parts, which would be searched once for each path to them. */
  #searched: Map<unknown, Map<Layout, Found>> | undefined;

  /** `changed` has the objects that have lost a null. A function may put it back, so they are searched as if they had it. */
  constructor(private readonly changed: ReadonlySet<unknown> = new Set()) {}

  find(schema: Schema, value: unknown): Found {
    const found = this.#findIn(schema, layoutOf(schema), value);
    if (value !== null || !hasChosenValue(schema)) return found;
    return andThen(found, (nulls) =>
      andThen(choosesIfMissing(schema), (isMissing) => nulls.map((one) => ({ ...one, isMissing }))),
    );
  }

  #findIn(schema: Schema, layout: Layout, value: unknown): Found {
    switch (layout.kind) {
      case "opaque":
        return [];
      case "coercion":
        return value === null ? [{ path: [], isMissing: false, coercion: layout.name }] : [];
      case "nullable":
        return value === null ? [] : this.find(layout.inner, value);
      case "shared":
        return joined(layout.parts.map((part) => this.find(part, value)));
      case "collection":
        return typeof value === "object" && value !== null ? this.#findInMembers(schema, layout, value) : [];
      case "pipe":
        return this.#findInSteps(layout.steps, value);
      case "union":
        return mayFindNulls(schema) ? this.#findInUnion(layout, value) : [];
      case "chosen":
        return this.#once(layout, value, () =>
          andThen(layout.choose(value), (inner) => (inner ? this.find(inner, value) : [])),
        );
    }
  }

  /** Code of the application is spared the values without a null. */
  #mayRunOn(value: unknown): boolean {
    const isSuspect = holds(value, (member) => isOrSpellsNull(member) || this.changed.has(member));
    this.hasRunSchema ||= isSuspect;
    return isSuspect;
  }

  #findInMembers(schema: Schema, layout: Collection, value: object): Found {
    const members = membersOf(value);
    const lists: Found[] = [];
    for (const key of Object.keys(members)) {
      const member = members[key];
      if (typeof member !== "object" && !isOrSpellsNull(member)) continue;
      const part = partOf(layout, key);
      if (!part) continue;
      const found = member === null ? nullsInMember(schema, key) : this.find(part, member);
      if (found instanceof Promise || found.length > 0) lists.push(andThen(found, (nulls) => below(key, nulls)));
    }
    return lists.length > 0 ? joined(lists) : [];
  }

  #findInSteps([step, ...later]: Schema[], value: unknown): Found {
    if (!step) return [];
    return andThen(this.find(step, value), (found) => {
      if (!later.some(mayFindNulls) || !this.#mayRunOn(value)) return found;
      const missing = found.filter(({ isMissing }) => isMissing);
      return andThen(resultOf(step, copyOf(without(value, missing))), (result) =>
        result.issues ? found : joined([found, this.#findInSteps(later, result.value)]),
      );
    });
  }

  #findInUnion(union: Union, value: unknown): Found {
    const options = candidatesOf(union, value);
    if (options.length === 1) return this.find(options[0] as Schema, value);
    return this.#once(union, value, () => this.#findInOptions(options, value));
  }

  /** Runs a search that runs code of the application, unless it has run for this value or the value has no null. */
  #once(layout: Layout, value: unknown, search: () => Found): Found {
    this.#searched ??= new Map();
    const byLayout = this.#searched.get(value) ?? new Map<Layout, Found>();
    this.#searched.set(value, byLayout);
    const found = byLayout.get(layout) ?? (this.#mayRunOn(value) ? search() : []);
    byLayout.set(layout, found);
    return found;
  }

  /**
   * The nulls of the first option that fits. The next one that fits is preferred only if it reads more of the event:
   * that is the application's way to tell null from a missing field.
   */
  #findInOptions(options: Schema[], value: unknown): Found {
    return andThen(this.#firstMatch(options, value), (first) => {
      if (!first || first.found.length === 0) return [];
      const isBetter = (option: Schema) => readsMore(option, first, value);
      if (!first.laterOptions.some(isBetter)) return first.found;
      return andThen(this.#firstMatch(first.laterOptions, value), (next) => {
        if (!next || !isBetter(next.option) || !takesMoreNulls(next, first)) return first.found;
        return andThen(accepts(first.option, value, next.found), (staysFirst) => (staysFirst ? first : next).found);
      });
    });
  }

  #firstMatch([option, ...laterOptions]: Schema[], value: unknown): Eventually<Match | undefined> {
    if (!option) return undefined;
    return andThen(this.find(option, value), (found) =>
      andThen(fits(option, value, found), (isMatch) =>
        isMatch ? { option, found, laterOptions } : this.#firstMatch(laterOptions, value),
      ),
    );
  }
}

/** Whether an option reads all that the first one reads, and also either its nulls or another field. */
function readsMore(option: Schema, first: Match, value: unknown): boolean {
  const settled = without(value, first.found);
  if (!readsAsMuch([option], [first.option], settled)) return false;
  if (first.found.every(({ path }) => reads([option], value, path))) return true;
  // If a function has renamed the fields of the first option, it is not known which of them it reads.
  const isComparable = first.found.every(({ path }) => isRemovable(value, path));
  return isComparable && !readsAsMuch([first.option], [option], settled);
}

/** Whether `next` puts up with a null that `first` does not, and can read the event. */
function takesMoreNulls(next: Match, first: Match): boolean {
  const removed = new Set(next.found.map(({ path }) => JSON.stringify(path)));
  const takesOne = first.found.some(({ path }) => !removed.has(JSON.stringify(path)));
  return takesOne && next.found.every(({ isMissing }) => isMissing);
}

/** Whether a missing field gets the value of this `catch` or `fallback`. `z.coerce.string()` makes "undefined" of it instead. */
function choosesIfMissing(schema: Schema): Eventually<boolean> {
  const [inner] = partsOf(layoutOf(schema));
  if ("fallback" in schema || !inner) return true;
  return andThen(new Probe(inner, []).read(undefined), (reading) => reading === "rejected");
}

/** Whether an option accepts the value apart from these nulls. A coerced null may fit both as a value and as a missing field. */
function fits(option: Schema, value: unknown, found: FoundNull[]): Eventually<boolean> {
  const refused = found.filter(({ coercion }) => !coercion);
  const refusedOrMissing = found.filter(({ coercion, isMissing }) => !coercion || isMissing);
  return andThen(accepts(option, value, refusedOrMissing), (isAccepted) =>
    isAccepted || refused.length === refusedOrMissing.length ? isAccepted : accepts(option, value, refused),
  );
}

/** Whether a schema accepts the value without these nulls. One that cannot be removed is excused, and fails the event later. */
function accepts(schema: Schema, value: unknown, nulls: FoundNull[]): Eventually<boolean> {
  const kept = nulls.filter(({ path }) => !isRemovable(value, path));
  const leadsToKept = (keys: PropertyKey[]) =>
    kept.some(({ path }) => keys.every((key, depth) => String(key) === path[depth]));
  return andThen(resultOf(schema, copyOf(without(value, nulls))), ({ issues = [] }) =>
    issues.map(pathOf).every(leadsToKept),
  );
}

function without(value: unknown, nulls: FoundNull[]): unknown {
  const paths = nulls.map(({ path }) => path);
  return withoutNulls(value, paths);
}

function below(key: string, nulls: FoundNull[]): FoundNull[] {
  return nulls.map((one) => ({ ...one, path: [key, ...one.path] }));
}

function partOf({ named, rest }: Collection, key: string): Schema | undefined {
  return Object.hasOwn(named, key) ? named[key] : rest;
}

/** By the name of a field. The rest of a collection has no name, since data may have any number of other keys. */
const nullsByMemberOf = remembered((_: Schema) => new Map<string | undefined, Found>());

/** What a null is in this member of a collection. It is worked out once, because every event may have that null. */
export function nullsInMember(collection: Schema, key: string): Found {
  const name = Object.hasOwn((layoutOf(collection) as Collection).named, key) ? key : undefined;
  const known = nullsByMemberOf(collection);
  const found = known.get(name) ?? judgeNull(collection, name);
  known.set(name, found);
  return found;
}

function judgeNull(collection: Schema, name: string | undefined): Found {
  const member = memberOf(collection, name);
  return andThen(new NullSearch().find(member, null), (found) => {
    // An element cannot be missing, and a null at a longer path was made by a function.
    if ((layoutOf(collection) as Collection).isList || found.some(({ path }) => path.length > 0)) return found;
    const [coerced] = found;
    // A record gives no value to a key that it lacks.
    if (coerced?.isMissing && name !== undefined) return found;
    return andThen(coerced !== undefined || refusesNull(member), (isUnread) => {
      if (!isUnread) return [];
      return andThen(readMissing(collection, name), (missing) => {
        // A required field simply does not fit, as with any other wrong value.
        if (typeof missing !== "object") return found;
        return [{ path: [], ...coerced, isMissing: missing.value === undefined || missing.value === null }];
      });
    });
  });
}

function memberOf(collection: Schema, name: string | undefined): Schema {
  const { named, rest } = layoutOf(collection) as Collection;
  return (name === undefined ? rest : named[name]) as Schema;
}

function refusesNull(schema: Schema): Eventually<boolean> {
  const transform = bareTransformOf(schema);
  if (transform && syncOnly(new Probe(transform, []).read(null)) === "rejected") return true;
  return andThen(new Probe(schema, []).read(null), (reading) => reading === "rejected");
}

/** What is read for a member of an object that the data does not have. */
function readMissing(collection: Schema, name: string | undefined): Eventually<Reading> {
  const member = memberOf(collection, name);
  return andThen(new Probe(member, []).read(undefined), (reading) =>
    reading === "rejected" ? (missingValueOf(member) ?? reading) : reading,
  );
}

const soleOptionsOf = remembered((_: Union) => new Map<unknown, Schema[]>());

/** The options that may accept the value. Trying them is slow, so a discriminator that picks one option is remembered. */
function candidatesOf(union: Union, value: unknown): Schema[] {
  const { options, discriminator } = union;
  if (discriminator === undefined) return options;
  const tag: unknown = Object(value)[discriminator];
  // A null may stand for a missing discriminator.
  if (tag === null) return options;
  const known = soleOptionsOf(union);
  const candidates = known.get(tag) ?? options.filter((option) => mayAccept(option, discriminator, tag));
  if (candidates.length === 1 && known.size < TAGS_MAX) known.set(tag, candidates);
  return candidates;
}

/** False for an option of a discriminated union that refuses this discriminator. */
function mayAccept(option: Schema, discriminator: string, tag: unknown): boolean {
  const layout = layoutOf(option);
  const field = layout.kind === "collection" && layout.named[discriminator];
  if (!field) return true;
  return syncOnly(new Probe(field, [], { schema: option, key: discriminator }).read(tag)) !== "rejected";
}

/** Whether there may be a coercion, or a field that need not be there, at any depth of the schema. */
const mayFindNulls = remembered((schema: Schema): boolean => {
  const reached = new Set([schema]);
  for (const one of reached) {
    const layout = layoutOf(one);
    if (layout.kind === "coercion" || layout.kind === "chosen" || reached.size > PARTS_MAX) return true;
    if (layout.kind === "collection" && mayLackField(one, layout)) return true;
    for (const part of partsOf(layout)) reached.add(part);
  }
  return false;
});

function mayLackField(collection: Schema, { named, rest, isList }: Collection): boolean {
  const names = [...Object.keys(named), ...(rest ? [undefined] : [])];
  return !isList && names.some((name) => syncOnly(readMissing(collection, name)) !== "rejected");
}
