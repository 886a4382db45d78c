// Asks a schema what it makes of one stored value.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { choicesOf, jsonSchemaAt, type Schema } from "./schema-parts.js";
import { isObject } from "./stored.js";

/** `unknown`: the value is accepted, but no valid rest of the object was found, so there is no result to look at. */
export type Reading = { value: unknown } | "rejected" | "unknown";

export const SAMPLES: readonly unknown[] = [
  ...["sample", "a", "7", 7, 1, 1_000_000, -1, true, "2026-01-31T10:15:00.000000000Z", "2026-01-31"],
  ...["0190a1b2-c3d4-7e5f-8a6b-7c8d9e0f1a2b", "ann@example.org", "https://example.org/"],
];
const ROUNDS_MAX = 200;

type Result = StandardSchemaV1.Result<unknown>;

/** Reads the values at `keys` within `schema`. With no keys, the schema is that of the value itself. */
export class Probe {
  #rest: unknown;

  constructor(
    readonly schema: Schema,
    readonly keys: readonly PropertyKey[],
    /** The object that has the schema as a field. It may know better whether that may be missing. */
    private readonly parent?: { schema: Schema; key: string },
  ) {}

  /** `length` is that of a tuple, which is refused as a whole if it is too short. */
  below(key: PropertyKey, length = 0): Probe {
    const probe = new Probe(this.schema, [...this.keys, key]);
    if (length > 0) probe.#rest = validRest(this.schema, [...this.keys, length - 1]);
    return probe;
  }

  /** A promise if the schema is asynchronous. Zod also gives one if a transformation throws. */
  read(stored: unknown): Reading | Promise<Reading> {
    if (this.keys.length > 0) this.#rest ??= validRest(this.schema, this.keys);
    const result = resultOf(this.schema, withValue(this.#rest, this.keys, stored));
    const reading = (result: Result): Reading => {
      if (!result.issues) return { value: this.keys.reduce<unknown>((value, key) => Object(value)[key], result.value) };
      if (result.issues.some((issue) => isOnTheWay(pathOf(issue), this.keys))) {
        return stored === undefined ? this.missingInParent() : "rejected";
      }
      const described = stored === undefined && jsonSchemaAt(this.schema, this.keys);
      return described && "default" in described ? { value: described.default } : "unknown";
    };
    return result instanceof Promise ? result.then(reading) : reading(result);
  }

  /** Whether the schema takes no object where the keys need one. */
  isUnreachable(): boolean {
    if (this.keys.length === 0) return false;
    this.#rest ??= validRest(this.schema, this.keys);
    const result = resultOf(this.schema, this.#rest);
    const isAbove = (path: PropertyKey[]) => path.length < this.keys.length && isOnTheWay(path, this.keys);
    return !(result instanceof Promise) && (result.issues ?? []).some((issue) => isAbove(pathOf(issue)));
  }

  /** Whether it takes an object that has nothing but nulls. */
  takesVacantObject(): boolean {
    let vacant: unknown = {};
    const tried = new Map<string, number>();
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const result = resultOf(this.schema, withValue(this.#rest, this.keys, vacant));
      if (result instanceof Promise) return false;
      const path = result.issues?.map(pathOf).find((path) => isOnTheWay(path, this.keys));
      if (!path) return true;
      const [below, count] = [path.slice(this.keys.length), tried.get(path.join(".")) ?? 0];
      if (below.length === 0 || count > 2) return false;
      tried.set(path.join("."), count + 1);
      vacant = withValue(vacant, below, [null, {}, []][count]);
    }
    return false;
  }

  /** All values, if the schema lists them. */
  choices(): unknown[] | undefined {
    if (this.keys.length === 0) return choicesOf(this.schema);
    return listedIn(jsonSchemaAt(this.schema, this.keys));
  }

  /** As with `exactOptional`, which refuses `undefined`. */
  private missingInParent(): Reading {
    const result = this.parent && resultOf(this.parent.schema, {});
    if (!result || result instanceof Promise) return "rejected";
    if (result.issues?.some((issue) => isOnTheWay(pathOf(issue), [this.parent?.key ?? ""]))) return "rejected";
    const given = this.schema.wrapped ? this.schema.default : undefined;
    return given === undefined
      ? { value: undefined }
      : syncOnly(this.read(typeof given === "function" ? given() : given));
  }
}

export function syncOnly(reading: Reading | Promise<Reading>): Reading {
  return reading instanceof Promise ? "unknown" : reading;
}

/** An input whose other fields are valid, as far as they can be guessed. */
function validRest(schema: Schema, keys: readonly PropertyKey[]): unknown {
  let input = withValue({}, keys, undefined);
  const untried = new Map<string, unknown[]>();
  for (let round = 0, isChanged = true; isChanged && round < ROUNDS_MAX; round++) {
    const result = resultOf(schema, input);
    if (result instanceof Promise || !result.issues) break;
    isChanged = false;
    for (const [name, path] of new Map(result.issues.map(pathOf).map((path) => [path.join("."), path]))) {
      if (path.length < keys.length && isOnTheWay(path, keys)) continue;
      const left = untried.get(name) ?? [...(listedIn(jsonSchemaAt(schema, path)) ?? []), ...SAMPLES, null, [], {}];
      untried.set(name, left);
      if (left.length === 0) continue;
      input = withValue(input, path, left.shift());
      isChanged = true;
    }
  }
  return input;
}

function listedIn(described: Record<string, unknown> | undefined): unknown[] | undefined {
  if (described && "const" in described) return [described.const];
  return Array.isArray(described?.enum) ? described.enum : undefined;
}

/** What the schema gives for the input. An exception counts as an issue. */
export function resultOf(schema: Schema, input: unknown): Result | Promise<Result> {
  const thrown = { issues: [{ message: "the schema has thrown" }] };
  try {
    const result = schema["~standard"].validate(input);
    return result instanceof Promise ? result.catch(() => thrown) : result;
  } catch {
    return thrown;
  }
}

/** A copy. `undefined` leaves the key out. */
function withValue(data: unknown, keys: readonly PropertyKey[], value: unknown): unknown {
  const [key] = keys;
  if (key === undefined) return value;
  if (typeof key === "number") {
    const items = Array.isArray(data) ? [...data] : [];
    return Object.assign(items, { [key]: withValue(items[key], keys.slice(1), value) });
  }
  const { [key]: old, ...others }: Record<PropertyKey, unknown> = isObject(data) ? data : {};
  const inner = withValue(old, keys.slice(1), value);
  return inner === undefined ? others : { ...others, [key]: inner };
}

export function pathOf({ path = [] }: StandardSchemaV1.Issue): PropertyKey[] {
  return path.map((step) => (typeof step === "object" ? step.key : step));
}

/** Whether one of the two begins with the other. */
function isOnTheWay(path: readonly PropertyKey[], keys: readonly PropertyKey[]): boolean {
  return path.every((key, depth) => depth >= keys.length || key === keys[depth]);
}
