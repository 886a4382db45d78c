// A query that knows the types of its events.

import { DecodeError } from "./errors.js";
import type { Event } from "./events.js";
import type { Decimal } from "./exact.js";
import { Latest } from "./facts.js";
import { Model } from "./model.js";
import { Criterion, Key, type Ordered, Query } from "./query.js";

type Scalar = Ordered | boolean | Date | Decimal;
/** To a query, an array stands for its elements. */
type Element<V> = NonNullable<V extends readonly (infer Item)[] ? Item : V>;

/** Values for fields that all selected types have. */
export type Fields<Data> = { [K in keyof Data & string]?: Element<Data[K]> & Scalar };

/** The name of a field that all selected types have, with dots for up to four levels. */
export type Path<Data, Depth extends 0[] = []> = Depth["length"] extends 4
  ? never
  : {
      [K in keyof Data & string]:
        | K
        | (Element<Data[K]> extends Scalar ? never : `${K}.${Path<Element<Data[K]>, [...Depth, 0]>}`);
    }[keyof Data & string];

/** An event's current type and its data, with the stored event that they were decoded from. */
export type Decoded<E> = E & { stored: Event };

export interface Decoder {
  type: string;
  read(event: Event): object | Promise<object>;
}

/** Typed events; `Events.select` makes one. Every call that takes a query takes it. */
export class Selection<E extends { data: object }> extends Query {
  readonly #decoders: Map<string, Decoder>;

  /** @internal */
  constructor(query: Query, decoders: Map<string, Decoder>) {
    super(query.messages());
    this.#decoders = decoders;
  }

  /** Only the events whose fields have these values, or that match a built query, whose names are not checked. */
  where(condition: Fields<E["data"]> | Criterion | Query): Selection<E>;
  /** Only the events whose field compares so: `where("price", (price) => price.gt(20))`. */
  where(path: Path<E["data"]>, compare: (key: Key<Ordered | Date>) => Criterion | Query): Selection<E>;
  where(condition: object | string, compare?: (key: Key<Ordered | Date>) => Criterion | Query): Selection<E> {
    const key = (name: string) => new Key<Ordered | Date>(name, "typed");
    const narrowed = (...all: (Criterion | Query)[]) => new Selection<E>(this.and(...all), this.#decoders);
    if (typeof condition === "string" && typeof compare === "function") return narrowed(compare(key(condition)));
    if (typeof condition !== "object" || Array.isArray(condition) || compare !== undefined) {
      throw new TypeError('write where({ course: "c1" }), or where("price", (price) => price.gt(20))');
    }
    if (condition instanceof Criterion || condition instanceof Query) return narrowed(condition);
    return narrowed(...Object.entries(condition).map(([name, value]) => key(name).eq(value)));
  }

  /** These events and the others. */
  override or<F extends { data: object }>(...others: Selection<F>[]): Selection<E | F>;
  override or(...others: (Criterion | Query)[]): Query;
  override or(...others: (Criterion | Query)[]): Query {
    if (!others.every((other) => other instanceof Selection)) return super.or(...others);
    const all = [this, ...others].flatMap((one) => [...one.#decoders]);
    const decoders = new Map(all);
    const [clash] = all.find(([name, decoder]) => decoders.get(name) !== decoder) ?? [];
    if (clash) throw new TypeError(`the event type ${clash} is defined twice: use one defineEvents() for it`);
    return new Selection(super.or(...others), decoders);
  }

  /** A model whose state begins as `initial()`, and evolves with each event in the order of the log. */
  fold<S>(initial: () => S, evolve: (state: S, event: Decoded<E>) => S): Model<S> {
    return new Model(this, [this], async (take) =>
      (await this.decodeAll(take())).reduce((state, event) => evolve(state, event), initial()),
    );
  }

  /** A model whose state is the latest event. It reads no history. */
  latest(): Model<Decoded<E> | undefined> {
    return new Model(this, [new Latest(this)], async (take) => {
      const [last] = [...take()].sort((one, other) => other.position.compare(one.position));
      return last && this.decode(last);
    });
  }

  /** The value of a stored event. Throws `DecodeError`. */
  async decode(event: Event): Promise<Decoded<E>> {
    return (await this.decodeAll([event]))[0] as Decoded<E>;
  }

  /** @internal */
  async decodeAll(events: Event[]): Promise<Decoded<E>[]> {
    const decoded: object[] = [];
    for (const stored of events) {
      try {
        const decoder = this.#decoders.get(stored.type);
        if (!decoder) throw new TypeError("this type is not selected");
        const data = decoder.read(stored);
        decoded.push({ type: decoder.type, data: data instanceof Promise ? await data : data, stored });
      } catch (cause) {
        throw new DecodeError(stored.position, stored.type, cause);
      }
    }
    return decoded as Decoded<E>[];
  }
}
