// Builds queries, so that values from outside cannot change their meaning.

// biome-ignore-all lint/complexity/noArguments: a rest parameter would let the compiler accept the slip

import { create } from "@bufbuild/protobuf";
import type { Tag } from "./alternatives.js";
import { Decimal } from "./exact.js";
import { storedMoment } from "./moment.js";
import { storeNameOf } from "./names.js";
import * as v1 from "./v1/index.js";

/** A value that has an order. Give a decimal of any precision as a text or a `Decimal`. */
export type Ordered = string | number | bigint;

/** What a typed selection can compare with: also a `Date`, a value object, and `null` for no value. */
export type Operand = Ordered | object | null;

/** A built query, or a text such as `@type=OrderPlaced and total>=10`. Never put values from outside into a text. */
export type QueryLike = Query | Criterion | string;

const STORE_PREFIX = "__";
const ALTERNATIVES_MAX = 1024;

/** A field to compare; {@link tag} makes one. */
export class Key<Bound extends Operand = Ordered> {
  /** @internal */
  constructor(
    private readonly name: string,
    /** A function is that of a typed selection, which translates each comparison. */
    private readonly kind: "untyped" | "time" | ((operator: string, value: unknown) => Criterion) = "untyped",
    private readonly isNegated = false,
  ) {}

  /** Negates the comparison: `tag("a").not.eq(1)` also matches events without `a`. */
  get not(): Key<Bound> {
    return new Key(this.name, this.kind, !this.isNegated);
  }

  /** One of the field's values is equal. Numbers are compared as exact decimals. */
  eq(value: Ordered | Bound | Decimal | boolean): Criterion {
    // The Rust client spells it so, and a save that is repeated with its key must have the same bytes.
    return this.compared(this.isNegated ? "eq" : "", value, arguments);
  }

  /** One of the field's values equals one of these. A node refuses a query that has no alternative at all. */
  in(values: Iterable<Bound | Decimal | boolean> & object): Query {
    if (typeof values !== "object" || arguments.length > 1)
      throw new TypeError("in() takes one list: write in([a, b])");
    return this.isNegated ? not(this.not.in(values)) : anyOf([...values].map((value) => this.eq(value)));
  }

  /** The field has a value, and none is equal. In a typed selection it also holds of a field without a value. */
  ne(value: Ordered | Bound | Decimal | boolean): Criterion {
    return this.compared("ne", value, arguments);
  }

  /** One of the values is greater. Texts are compared by their bytes, so `"10"` is less than `"2"`. */
  gt(value: Bound | Decimal): Criterion {
    return this.compared("gt", value, arguments);
  }

  /** One of the values is greater or equal. */
  gte(value: Bound | Decimal): Criterion {
    return this.compared("gte", value, arguments);
  }

  /** One of the values is less. */
  lt(value: Bound | Decimal): Criterion {
    return this.compared("lt", value, arguments);
  }

  /** One of the values is less or equal. */
  lte(value: Bound | Decimal): Criterion {
    return this.compared("lte", value, arguments);
  }

  /** One of the values is a text that begins so. */
  startsWith(beginning: string): Criterion {
    return this.compared("prefix", beginning, arguments);
  }

  /** There is a text, a number or a boolean at the name or below it. */
  exists(): Criterion {
    if (arguments[0] === false) throw new TypeError("exists() takes no argument: write not.exists()");
    return this.compared("exists", "", arguments);
  }

  private compared(operator: string, given: Operand | boolean, all: IArguments): Criterion {
    checkOneArgument(all, "a comparison takes one value: write tag(name).in(values)");
    if (this.kind === "time" && !/^[gl]te?$/.test(operator))
      throw new TypeError("@time has only gt(), gte(), lt() and lte()");
    const how = this.isNegated ? `not ${operator}` : operator;
    if (typeof this.kind === "function" && typeof given === "object") return this.kind(how, given);
    let value = this.kind === "time" ? storedMoment(given) : given;
    if (Decimal.isDecimal(value) && value.isFinite()) value = value.toString();
    // A condition on a value that no event can have, such as `undefined`, would guard nothing.
    if (!(["string", "bigint", "boolean"].includes(typeof value) || Number.isFinite(value))) {
      throw new TypeError(
        `cannot compare ${this.name} with ${String(value)}: give a string, a finite number or a boolean`,
      );
    }
    if (typeof this.kind === "function") return this.kind(how, value);
    return new Criterion([tagMessage({ name: this.name, operator: how, value: String(value) })]);
  }
}

/** Comparisons that one event must all match. */
export class Criterion {
  /** @internal */
  constructor(private readonly tags: v1.Tag[]) {}

  /** The other criteria must hold of the same event, too. */
  and(...others: Criterion[]): Criterion;
  and(...others: (Criterion | Query)[]): Criterion | Query;
  and(...others: (Criterion | Query)[]): Criterion | Query {
    if (!others.every((other) => other instanceof Criterion)) return anyOf([this]).and(...others);
    return new Criterion([this, ...others].flatMap((criterion) => criterion.tags));
  }

  /** This criterion, or whatever one of the others matches. */
  or(...others: (Criterion | Query)[]): Query {
    return anyOf([this, ...others]);
  }

  /** @internal */
  messages(): v1.Criterion[] {
    return [create(v1.CriterionSchema, { tags: this.tags })];
  }
}

/** Matches the events that match any of its criteria. */
export class Query {
  /** @internal */
  constructor(
    private readonly criteria: v1.Criterion[],
    /** @internal See `Translator.doubts`. A query that is built from others has theirs. */
    readonly doubts: readonly Promise<void>[] = [],
  ) {}

  /** The others must hold of the same event, too. Throws `RangeError` if that gives more than 1,024 alternatives. */
  and(...others: (Criterion | Query)[]): Query {
    return new Query(others.map(criteriaOf).reduce(product, this.criteria), doubtsOf([this, ...others]));
  }

  /** Whatever this query or one of the others matches. */
  or(...others: (Criterion | Query)[]): Query {
    return anyOf([this, ...others]);
  }

  /** @internal */
  messages(): v1.Criterion[] {
    return this.criteria;
  }
}

/** When an event has happened. Compare it with a `Date`, a date such as `2026-01-31`, or a time with a zone. */
export function tag(name: "@time"): Key<Ordered | Date>;
/**
 * Names a field of an event's data, an attribute, or `@type`, `@id`, `@write_id` or `@time`. Dots join the keys of
 * nested objects: `items.sku`.
 *
 * @throws `TypeError` for a name that is almost certainly a mistake, such as `event_type`; see {@link field}.
 */
export function tag(name: string): Key;
export function tag(name: string): Key<Ordered | Date> {
  checkOneArgument(arguments, 'tag() takes one name: write tag("seat").eq("4A")');
  return new Key(storeNameOf(name), name === "@time" ? "time" : "untyped");
}

/** As {@link tag}, but it takes the name literally: for data that has a field such as `@type` or `data.name`. */
export function field(name: string): Key {
  checkOneArgument(arguments, 'field() takes one name: write field("seat").eq("4A")');
  return new Key(name);
}

/** The events of this type. */
export function eventType(name: string): Criterion {
  checkOneArgument(arguments, 'eventType() takes one type: write anyOf(["A", "B"].map(eventType))');
  return tag("@type").eq(name);
}

/** Every event, as `*` in a query text. */
export function everyEvent(): Criterion {
  return field("__commitPosition").gte(0);
}

/** The events that the query does not match. */
export function not(query: Criterion | Query): Query {
  checkOneArgument(arguments, "not() takes one query: join several with or()");
  const parts = criteriaOf(query).map(({ tags }) => tags.map(negated));
  return parts.length > 0 ? new Query(parts.reduce(product), doubtsOf([query])) : anyOf([everyEvent()]);
}

/** The events that one save has written. */
export function writeId(ofSave: string): Criterion {
  checkOneArgument(arguments, "writeId() takes one id: write anyOf(ids.map(writeId))");
  return tag("@write_id").eq(ofSave);
}

/** Whatever one of the alternatives matches. A node refuses a query without any. */
export function anyOf(alternatives: Iterable<Criterion | Query>): Query {
  checkOneArgument(arguments, "anyOf() takes one list: write anyOf([a, b])");
  const all = [...alternatives];
  return new Query(all.flatMap(criteriaOf), doubtsOf(all));
}

/** Further arguments would be lost, unless they are those that `map`, `forEach` or `Array.from` add. */
export function checkOneArgument(given: IArguments, advice: string): void {
  if (given.length < 2) return;
  const [first, ...more] = given;
  const isCallback =
    more.length === 2 && typeof more[1] === "object" && (typeof more[0] === "number" || more[0] === first);
  const isIndex = more.length === 1 && typeof more[0] === "number" && typeof first !== "number";
  if (!isCallback && !isIndex && more.some((one) => one !== undefined)) throw new TypeError(advice);
}

/**
 * Rejects if a selection within these queries turns out to miss events. Every call awaits it before it sends them.
 * It is no promise if nothing is in doubt, so that a call need not give up its turn.
 */
export function confirmation(queries: readonly (QueryLike | undefined)[]): Promise<unknown> | undefined {
  const doubts = doubtsOf(queries);
  return doubts.length > 0 ? Promise.all(doubts) : undefined;
}

function doubtsOf(queries: readonly (QueryLike | undefined)[]): Promise<void>[] {
  const doubts: Promise<void>[] = [];
  for (const query of queries) if (query instanceof Query) doubts.push(...query.doubts);
  return doubts;
}

export function queryMessage(query: QueryLike): v1.Query {
  return create(v1.QuerySchema, typeof query === "string" ? { text: query } : { criteria: criteriaOf(query) });
}

export function optionalQueryMessage(query: QueryLike | undefined): v1.Query | undefined {
  return query === undefined ? undefined : queryMessage(query);
}

function criteriaOf(query: Criterion | Query): v1.Criterion[] {
  if (query instanceof Criterion || query instanceof Query) return query.messages();
  throw new TypeError(`${String(query)} is not a query object: write it like tag("seat").eq("4A")`);
}

/** @internal */
export function tagMessage({ name, operator, value }: Tag): v1.Tag {
  return create(v1.TagSchema, { [name.startsWith(STORE_PREFIX) ? "key" : "field"]: name, operator, value });
}

export function checkAlternatives(count: number): void {
  if (count > ALTERNATIVES_MAX) {
    throw new RangeError(`written out, this query has more than ${ALTERNATIVES_MAX} alternatives: ask for less`);
  }
}

function product(left: v1.Criterion[], right: v1.Criterion[]): v1.Criterion[] {
  checkAlternatives(left.length * right.length);
  const all = left.flatMap((one) => right.map((other) => ({ ...one, tags: [...one.tags, ...other.tags] })));
  // A node refuses an impossible alternative, which is right only if there is no other.
  return all.some(isPossible) ? all.filter(isPossible) : all;
}

/** Not if it wants two values of one field of the store, such as two types. */
function isPossible({ tags }: v1.Criterion): boolean {
  const equalities = tags.filter(({ key, operator }) => key && ["", "eq"].includes(operator));
  const wanted = new Map(equalities.map(({ key, value }) => [key, value]));
  return equalities.every(({ key, value }) => wanted.get(key) === value);
}

function negated(one: v1.Tag): v1.Criterion {
  const operator = one.operator.startsWith("not ") ? one.operator.replace("not ", "") : `not ${one.operator || "eq"}`;
  return create(v1.CriterionSchema, { tags: [{ ...one, operator }] });
}
