// Events as a discriminated union, checked by any validator that implements Standard Schema.

import { isDeepStrictEqual } from "node:util";
import type { StandardSchemaV1 } from "@standard-schema/spec";
import { Codec, readBack } from "./codec.js";
import { CHECK, type Event, type NewEvent } from "./events.js";
import { andThen } from "./eventually.js";
import { parseExact } from "./exact.js";
import { jsonOf } from "./json.js";
import { tag } from "./query.js";
import { losesParts } from "./same-value.js";
import { type Path, Selection } from "./selection.js";

/** The schema of the data of each event type. It gets parsed JSON, so it converts dates, `bigint` and decimals. */
export type Schemas = Record<string, StandardSchemaV1<unknown, object>>;

/** The union of the events with these types. */
export type TypedEvent<S extends Schemas, Types extends keyof S & string = keyof S & string> = {
  [T in Types]: { type: T; data: StandardSchemaV1.InferOutput<S[T]> };
}[Types];

/** The data of one event type: `DataOf<typeof events, "CourseDefined">`. */
export type DataOf<E extends { schemas: Schemas }, T extends keyof E["schemas"]> = StandardSchemaV1.InferOutput<
  E["schemas"][T]
>;

/** An event whose data is already written, as `create` returns it. */
export interface EncodedEvent extends NewEvent {
  data: string | Uint8Array;
}

/** As in {@link NewEvent}. */
export type EventOptions = Omit<NewEvent, "type" | "data" | "contentType">;

/** How one event type is stored, and how its old versions are read. */
export interface Versions<Field extends string = string> {
  /** Its stored name, if that is not its name in the code. */
  storedAs?: string;
  /** The stored names of fields, where those are not their names in the code: `{ customer: "client" }`. */
  storedFields?: { [Name in Field]?: string };
  /** Its former names, which `select` also finds. */
  formerly?: readonly string[];
  /**
   * The former names of fields, the latest first: `{ customer: ["client"], "address.city": ["town"] }`. Decoding takes
   * the first of the current name and these that has a value, and `where` does the same.
   */
  formerFields?: { [Name in Field]?: readonly string[] };
  /**
   * Returns the data as it is stored today. It gets new events too, and a save is refused if it would change them.
   * Selections do not see what it does, so rename a field with `formerFields`.
   */
  upcast?: (data: Record<string, unknown>, stored: Event) => object;
}

/** The event types of an application; {@link defineEvents} makes them. */
export class Events<S extends Schemas> {
  /** By each stored type. */
  readonly #codecs = new Map<string, Codec>();
  readonly #writers = new Map<string, Codec>();

  /** @internal */
  constructor(
    readonly schemas: S,
    versions: Partial<Record<string, Versions>>,
  ) {
    for (const type of Object.keys({ ...schemas, ...versions })) {
      const codec = new Codec(type, this.#schemaOf(type), versions[type] ?? {});
      this.#writers.set(type, codec);
      for (const name of [codec.storedType, versions[type]?.formerly ?? []].flat()) {
        if (this.#codecs.has(name)) throw new TypeError(`two event types are stored as ${name}: rename one`);
        this.#codecs.set(name, codec);
      }
    }
  }

  /**
   * Makes an event to save.
   *
   * @throws `TypeError` if the schema would not read the same data back. Such an event would stop every decision on it.
   */
  create<T extends keyof S & string>(
    type: T,
    data: StandardSchemaV1.InferOutput<S[T]>,
    options?: EventOptions,
  ): EncodedEvent {
    const json = this.#encode(type, data);
    if (typeof json === "string") return this.#stored(type, json, options);
    json.catch(() => {});
    throw new TypeError(`the schema of ${type} is asynchronous or has thrown: use createAsync()`);
  }

  /** As `create`, for a schema that validates asynchronously. */
  async createAsync<T extends keyof S & string>(
    type: T,
    data: StandardSchemaV1.InferOutput<S[T]>,
    options?: EventOptions,
  ): Promise<EncodedEvent> {
    return this.#stored(type, await this.#encode(type, data), options);
  }

  /** The events of these types, or of all. */
  select<T extends keyof S & string = keyof S & string>(...types: T[]): Selection<TypedEvent<S, T>> {
    for (const type of types) this.#schemaOf(type);
    const codecs = new Map([...this.#codecs].filter(([, { type }]) => types.length === 0 || types.includes(type as T)));
    return new Selection(tag("@type").in(codecs.keys()), codecs);
  }

  #schemaOf(type: string): Schemas[string] {
    const schema = this.schemas[type];
    if (schema?.["~standard"]) return schema;
    throw new TypeError(`the event type ${type} has no Standard Schema: add one to defineEvents()`);
  }

  #stored(type: string, json: string, options?: EventOptions): EncodedEvent {
    const codec = this.#writers.get(type) as Codec;
    const event = { ...options, type: codec.storedType, data: codec.write(json) };
    return codec.hasUpcast ? Object.assign(event, { [CHECK]: codec.checkUpcast }) : event;
  }

  #encode(type: string, data: object): string | Promise<string> {
    const json = jsonOf(data, true);
    const refusal = `this ${type} could not be read back: `;
    return andThen(readBack(this.#schemaOf(type), json, refusal), (read) => {
      const [before, after] = [Object(parseExact(json)), Object(parseExact(jsonOf(read, true)))];
      const changed = Object.keys(before).filter((key) => !isDeepStrictEqual(before[key], after[key]));
      if (changed.length === 0 && losesParts(data, read))
        throw new TypeError(`${refusal}a toJSON() drops a part of its value`);
      if (changed.length > 0) throw new TypeError(`${refusal}its schema changes or drops ${changed.join(", ")}`);
      return json;
    });
  }
}

/** Declares the event types of an application, and how their old versions are read. */
export function defineEvents<S extends Schemas>(
  schemas: S,
  versions: { [T in keyof S & string]?: Versions<Path<StandardSchemaV1.InferOutput<S[T]>>> } = {},
): Events<S> {
  return new Events(schemas, versions);
}
