// Reads the stored events of one type, in all their versions.

import { isDeepStrictEqual } from "node:util";
import type { StandardSchemaV1 } from "@standard-schema/spec";
import type { Event } from "./events.js";
import { andThen, type Eventually } from "./eventually.js";
import { parseExact } from "./exact.js";
import { jsonOf } from "./json.js";
import { listed, storedSchema } from "./json-schema.js";
import { LOSSES, placeOf } from "./losses.js";
import { admitNulls, settleNulls } from "./nulls.js";
import { pathOf } from "./probe.js";
import { jsonSchemaAt, objectsOf } from "./schema-parts.js";
import { hasValue, isObject, storedForm, storedKind, valuesAt } from "./stored.js";
import { keysOf, type StoredField, storedFields } from "./stored-field.js";
import { withField } from "./thrown.js";
import type { Versions } from "./typed.js";

/** The event types and fields that this process has warned of. */
const warned = new Set<string>();

interface Rename {
  parent: string[];
  key: string;
  /** The stored name, and then the former ones. */
  names: [string, ...string[]];
}

export class Codec {
  readonly storedType: string;
  readonly #upcast: Versions["upcast"];
  readonly #formerTypes: readonly string[];
  /** Parents come before their fields. */
  readonly #renames: Rename[];
  readonly #fields = new Map<string, StoredField[]>();
  #unreported = LOSSES;

  constructor(
    readonly type: string,
    private readonly schema: StandardSchemaV1<unknown, object>,
    { upcast, storedAs = type, storedFields = {}, formerly = [], formerFields = {} }: Versions,
  ) {
    this.storedType = storedAs;
    this.#upcast = upcast;
    this.#formerTypes = [formerly].flat();
    this.#renames = Object.keys({ ...formerFields, ...storedFields })
      .map((path): Rename => {
        const [parent, key] = [path.split(".").slice(0, -1), path.replace(/.*\./, "")];
        return { parent, key, names: [storedFields[path] ?? key, ...[formerFields[path] ?? []].flat()] };
      })
      .sort((one, other) => one.parent.length - other.parent.length);
    for (const rename of this.#renames) this.#checkRename(rename);
  }

  /** Gives the fields their stored names. */
  write(json: string): string {
    const moved = this.#renames.filter(({ key, names }) => names[0] !== key).reverse();
    if (moved.length === 0) return json;
    const data = Object(parseExact(json));
    for (const { parent, key, names } of moved) {
      for (const object of valuesAt(data, parent).filter(isObject)) {
        // In the same order, so that an append that another release repeats has the same bytes.
        for (const [name, value] of Object.entries(object)) {
          if (name === names[0]) throw new TypeError(`${key} is stored as ${name}, so ${this.type} cannot have both`);
          delete object[name];
          object[name === key ? names[0] : name] = value;
        }
      }
    }
    return jsonOf(data, true);
  }

  /** `compared` are the paths whose JSON type is checked. */
  read(event: Event, compared: readonly string[] = []): object | Promise<object> {
    const text = event.text();
    const stored = parseExact(text) as Record<string, unknown>;
    for (const path of compared) this.#checkKind(event, stored, path);
    const data = this.#renamed(this.#upcast ? this.#upcast(stored, event) : stored);
    // An upcast may add a null that the stored text does not have.
    const mayHaveNull = this.hasUpcast || text.includes("null");
    const value = mayHaveNull ? this.#validatedWithNulls(data) : this.#validated(data);
    const suspected = this.#unreported.find((loss) => loss.mayBeIn(text));
    return suspected ? andThen(value, (read) => this.#reportLosses(event, data, read)) : value;
  }

  #validatedWithNulls(data: unknown): object | Promise<object> {
    return andThen(settleNulls(this.schema, data), (settled) => this.#validated(settled));
  }

  #validated(data: unknown): object | Promise<object> {
    try {
      const value = validate(this.schema, data);
      return value instanceof Promise ? value.catch((error) => this.#rethrow(error, data)) : value;
    } catch (error) {
      return this.#rethrow(error, data);
    }
  }

  async #rethrow(error: unknown, data: unknown): Promise<never> {
    throw await withField(error, this.schema, data);
  }

  /** Warns once of each kind of loss, and returns `read`. */
  #reportLosses(event: Event, stored: unknown, read: object): object {
    for (const loss of this.#unreported) {
      const place = placeOf(loss, stored, read);
      if (!place) continue;
      console.warn(`tidemark: the ${event.type} at ${event.position} ${loss.describe(place.join(".") || "its data")}`);
      this.#unreported = this.#unreported.filter((other) => other !== loss);
    }
    return read;
  }

  /** Throws if the upcast takes this new event for an old one, and so would change it for every reader. */
  readonly checkUpcast = (event: Event): void => {
    const refusal = `this ${this.type} could not be read back, and its upcast must leave current events as they are`;
    const stored = () => parseExact(event.text()) as Record<string, unknown>;
    let changed: string[];
    try {
      changed = this.#changes(this.#renamed(stored()), this.#renamed(this.#upcast?.(stored(), event)));
    } catch (cause) {
      throw new TypeError(`${refusal}: ${cause}`, { cause });
    }
    if (changed.length > 0) throw new TypeError(`${refusal}: ${changed.join(", ")} would change`);
  };

  /** The current one first. */
  get storedTypes(): string[] {
    return [this.storedType, ...this.#formerTypes];
  }

  get hasUpcast(): boolean {
    return this.#upcast !== undefined;
  }

  /** The fields in which two inputs of the schema differ once it has read them. */
  #changes(before: unknown, after: unknown): string[] {
    if (isDeepStrictEqual(before, after)) return [];
    const results = [before, after].map((data) => validate(this.schema, data));
    const pending = results.filter((result) => result instanceof Promise);
    for (const result of pending) result.catch(() => {});
    // A save does not wait for an asynchronous schema, so there the inputs themselves are compared.
    const [one, other] = (pending.length > 0 ? [before, after] : results).map((data) => Object(storedForm(data)));
    return Object.keys({ ...one, ...other }).filter((key) => !isDeepStrictEqual(one[key], other[key]));
  }

  /** Moves the values from the stored and the former names to those in the code. */
  #renamed(data: unknown): unknown {
    for (const { parent, key, names } of this.#renames) {
      for (const object of valuesAt(data, parent).filter(isObject)) rename(object, key, names);
    }
    return data;
  }

  /** The stored spelling of a dotted path of the code, if the schema has its first key. */
  storedPath(path: string): string | undefined {
    const keys = path.split(".");
    const isKnown = this.#hasField(keys[0] as string);
    return isKnown ? keys.map((key, at) => this.namesOf(keys.slice(0, at + 1).join("."), key)[0]).join(".") : undefined;
  }

  /** The reverse of `storedPath`. */
  pathInCode(stored: string): string | undefined {
    const keys: string[] = [];
    for (const name of stored.split(".")) {
      const moved = this.#renames.find(({ parent, names }) => names[0] === name && isDeepStrictEqual(parent, keys));
      keys.push(moved?.key ?? name);
    }
    return this.storedPath(keys.join(".")) === stored ? keys.join(".") : undefined;
  }

  /** Only some validators list their fields. With the others, those count that have another stored name. */
  #hasField(key: string): boolean {
    const isListed = objectsOf(this.schema)?.some(({ fields }) => Object.hasOwn(fields, key));
    return isListed || this.#renames.some((one) => (one.parent[0] ?? one.key) === key);
  }

  /** Nothing if the validator has no Standard JSON Schema. Earlier releases have derived it without `admitsNull`. */
  schemaMessage(attributes: readonly string[], admitsNull = true): { eventType: string; schema: string } | undefined {
    const root = jsonSchemaAt(this.schema, []);
    const names = { "x-formerly": listed(this.#formerTypes), "x-attributes": listed(attributes) };
    const derived = root && storedSchema(root, this);
    if (derived && admitsNull) admitNulls(derived, this.schema, this.namesOf);
    return derived && { eventType: this.storedType, schema: JSON.stringify({ ...derived, ...names }) };
  }

  readonly namesOf = (path: string, key: string): Rename["names"] =>
    this.#renames.find((one) => [...one.parent, one.key].join(".") === path)?.names ?? [key];

  readonly fieldsOf = (path: string): StoredField[] => {
    let fields = this.#fields.get(path);
    if (!fields) {
      fields = storedFields(this.schema, keysOf(this.schema, path), this.namesOf);
      this.#fields.set(path, fields);
    }
    return fields;
  };

  /** A node compares by the stored type, so it may select other events than the decoded values suggest. */
  #checkKind(event: Event, stored: unknown, path: string): void {
    const fields = this.fieldsOf(path);
    for (const keys of fields[0]?.storedKeys ?? []) {
      for (const value of valuesAt(stored, keys)) {
        const kind = storedKind(value);
        if (kind === "null" || fields.some(({ kinds }) => kinds.size === 0 || kinds.has(kind))) continue;
        if (warned.size === warned.add(`${event.type} ${path}`).size) return;
        const declared = [...new Set(fields.flatMap(({ kinds }) => [...kinds]))].join(" or ");
        console.warn(
          `tidemark: the ${event.type} at ${event.position} has the JSON type ${kind} in ${path}, but its schema ` +
            `declares ${declared}. A node compares what is stored, so a selection may miss such events: correct the ` +
            "program that writes them",
        );
      }
    }
  }

  #checkRename({ parent, key, names }: Rename): void {
    let objects = objectsOf(this.schema);
    for (const step of parent)
      objects = objects?.flatMap(({ fields }) => (fields[step] && objectsOf(fields[step])) ?? []);
    if (!objects?.length) return;
    const has = (name: string) => objects.some(({ fields }) => Object.hasOwn(fields, name));
    if (!has(key)) throw new TypeError(`${this.type} has no field ${key}: write formerFields: { current: ["former"] }`);
    const clash = (names[0] === key ? names.slice(1) : names.filter((name) => name !== key)).find(has);
    if (clash) throw new TypeError(`${this.type} has a field ${clash}, so that cannot be a former name: use an upcast`);
  }
}

function rename(object: Record<string, unknown>, key: string, names: readonly string[]): void {
  const present = names.filter((name) => Object.hasOwn(object, name));
  const chosen = present.find((name) => hasValue(object[name])) ?? present[0];
  if (chosen !== undefined) object[key] = object[chosen];
  else delete object[key];
  for (const name of present) if (name !== key) delete object[name];
}

/** What a reader makes of the JSON of a new event. */
export function readBack(schema: StandardSchemaV1<unknown, object>, json: string, refusal: string): Eventually<object> {
  const stored = parseExact(json);
  const settled = json.includes("null") ? settleNulls(schema, stored, refusal) : stored;
  if (!(settled instanceof Promise)) return validate(schema, settled, refusal);
  // Zod also gives a promise if a function throws while it is tried out. A synchronous schema must not need `createAsync` for that.
  settled.catch(() => {});
  const read = validate(schema, parseExact(json), refusal);
  if (!(read instanceof Promise)) return read;
  read.catch(() => {});
  return settled.then((data) => validate(schema, data, refusal));
}

function validate(schema: StandardSchemaV1<unknown, object>, data: unknown, refusal = ""): object | Promise<object> {
  return andThen(schema["~standard"].validate(data), (result) => {
    if (result.issues) throw new TypeError(refusal + result.issues.map(describe).join(", "));
    return result.value;
  });
}

function describe(issue: StandardSchemaV1.Issue): string {
  return `${pathOf(issue).map(String).join(".") || "data"}: ${issue.message}`;
}
