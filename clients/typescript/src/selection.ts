// A query that knows the types of its events.

import type { Codec } from "./codec.js";
import { DecodeError } from "./errors.js";
import type { Event } from "./events.js";
import type { Decimal } from "./exact.js";
import { type Cached, CachedFacts } from "./facts/cached.js";
import { type Facts, Latest } from "./facts.js";
import { Model } from "./model.js";
import { Criterion, type Key, type Operand, type Ordered, Query } from "./query.js";
import { Where } from "./where.js";

type Scalar = Ordered | boolean | Date | Decimal;
/** To a query, an array stands for its elements. */
type Element<V> = NonNullable<V extends readonly (infer Item)[] ? Item : V>;

/** Values for fields that all selected types have. */
export type Fields<Data> = {
  [K in keyof Data & string]?:
    | Element<Data[K]>
    | (null extends Data[K] ? null : undefined extends Data[K] ? null : never);
};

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

/** @internal What `where` has found out. */
interface Compared {
  /** By the stored event type. */
  paths: ReadonlyMap<string, readonly string[]>;
}

/** Typed events; `Events.select` makes one. Every call that takes a query takes it. */
export class Selection<E extends { data: object }> extends Query {
  readonly #codecs: Map<string, Codec>;
  readonly #compared: Compared;

  /** @internal */
  constructor(query: Query, codecs: Map<string, Codec>, compared: Compared[] = []) {
    super(query.messages(), query.doubts);
    const paths = new Map<string, string[]>();
    for (const [type, more] of compared.flatMap((one) => [...one.paths])) {
      paths.set(type, [...new Set([...(paths.get(type) ?? []), ...more])]);
    }
    this.#codecs = codecs;
    this.#compared = { paths };
  }

  /**
   * Only the events whose decoded fields have these values: defaults and former names count, but no upcast. `null` stands
   * for no value. A built query compares the stored JSON instead, and its names are not checked.
   *
   * @throws `TypeError` for a comparison that a node cannot check exactly, or that could never match.
   */
  where(condition: Fields<E["data"]> | Criterion | Query): Selection<E>;
  /** Only the events whose decoded field compares so: `where("price", (price) => price.gt(20))`. */
  where(path: Path<E["data"]>, compare: (key: Key<Operand>) => Criterion | Query): Selection<E>;
  where(condition: object | string, compare?: (key: Key<Operand>) => Criterion | Query): Selection<E> {
    const where = new Where(this.#codecs);
    const narrowed = (...all: (Criterion | Query)[]) => {
      const paths = new Map([...this.#codecs.keys()].map((type) => [type, [...where.paths]]));
      const compared = [this.#compared, { paths }];
      return new Selection<E>(where.resolved(this.and(...all)), this.#codecs, compared);
    };
    if (typeof condition === "string" && typeof compare === "function") return narrowed(compare(where.key(condition)));
    if (typeof condition !== "object" || Array.isArray(condition) || compare !== undefined) {
      throw new TypeError('write where({ course: "c1" }), or where("price", (price) => price.gt(20))');
    }
    if (condition instanceof Criterion || condition instanceof Query) return narrowed(condition);
    return narrowed(...Object.entries(condition).map(([name, value]) => where.key(name).eq(value)));
  }

  /** These events and the others. */
  override or<F extends { data: object }>(...others: Selection<F>[]): Selection<E | F>;
  override or(...others: (Criterion | Query)[]): Query;
  override or(...others: (Criterion | Query)[]): Query {
    if (!others.every((other) => other instanceof Selection)) return super.or(...others);
    const all = [this, ...others].flatMap((one) => [...one.#codecs]);
    const codecs = new Map(all);
    const [clash] = all.find(([name, codec]) => codecs.get(name) !== codec) ?? [];
    if (clash) throw new TypeError(`the event type ${clash} is defined twice: use one defineEvents() for it`);
    return new Selection(
      super.or(...others),
      codecs,
      [this, ...others].map((one) => one.#compared),
    );
  }

  /** A model whose state begins as `initial()`, and evolves with each event in the order of the log. */
  fold<S>(initial: () => S, evolve: (state: S, event: Decoded<E>) => S, cached?: Cached): Model<S> {
    const evolveAll = async (start: unknown, events: Event[]) =>
      (await this.decodeAll(events)).reduce((state, event) => evolve(state, event), start as S);
    return cached === undefined
      ? this.#model(this, (take) => evolveAll(initial(), take().events))
      : this.#model(new CachedFacts(this, cached, initial, evolveAll), async (take) => take().state as S);
  }

  /** A model whose state is the latest event. It reads no history. */
  latest(): Model<Decoded<E> | undefined> {
    return this.#model(new Latest(this), async (take) => {
      const newestFirst = [...take().events].sort((one, other) => other.position.compare(one.position));
      return (await this.decodeAll(newestFirst.slice(0, 1)))[0];
    });
  }

  #model<S>(facts: Facts, fold: Model<S>["fold"]): Model<S> {
    return new Model(this, [facts], [...this.#codecs.values()], fold);
  }

  /** @internal */
  codecs(): Codec[] {
    return [...this.#codecs.values()];
  }

  /** The value of a stored event. Throws `DecodeError`. */
  async decode(event: Event): Promise<Decoded<E>> {
    return (await this.decodeAll([event]))[0] as Decoded<E>;
  }

  /** @internal */
  async decodeAll(events: Event[]): Promise<Decoded<E>[]> {
    const { paths } = this.#compared;
    if (this.doubts.length > 0) await Promise.all(this.doubts);
    const decoded: object[] = [];
    for (const stored of events) {
      try {
        const codec = this.#codecs.get(stored.type);
        if (!codec) throw new TypeError("this type is not selected");
        const data = codec.read(stored, paths.get(stored.type));
        decoded.push({ type: codec.type, data: data instanceof Promise ? await data : data, stored });
      } catch (cause) {
        throw new DecodeError(stored.position, stored.type, cause);
      }
    }
    return decoded as Decoded<E>[];
  }
}
