// Builds queries, so that values from outside cannot change their meaning.

import { create } from "@bufbuild/protobuf";
import * as v1 from "./v1/index.js";

/** A value that has an order. Give a decimal of any precision as a text. */
export type Ordered = string | number | bigint;

/** A built query, or a text such as `@type=OrderPlaced and total>=10`. Never put values from outside into a text. */
export type QueryLike = Query | Criterion | string;

const STORE_PREFIX = "__";

/** A field to compare; {@link tag} makes one. */
export class Key {
  /** @internal */
  constructor(
    private readonly name: string,
    private readonly isNegated = false,
  ) {}

  /** Negates the comparison: `tag("a").not.eq(1)` also matches events without `a`. */
  get not(): Key {
    return new Key(this.name, !this.isNegated);
  }

  /** One of the field's values is equal. Numbers are compared as exact decimals. */
  eq(value: Ordered | boolean): Criterion {
    // The Rust client spells it so, and a save that is repeated with its key must have the same bytes.
    return this.compared(this.isNegated ? "eq" : "", value);
  }

  /** The field has a value, and none is equal. */
  ne(value: Ordered | boolean): Criterion {
    return this.compared("ne", value);
  }

  /** One of the values is greater. Texts are compared by their bytes, so `"10"` is less than `"2"`. */
  gt(value: Ordered): Criterion {
    return this.compared("gt", value);
  }

  /** One of the values is greater or equal. */
  gte(value: Ordered): Criterion {
    return this.compared("gte", value);
  }

  /** One of the values is less. */
  lt(value: Ordered): Criterion {
    return this.compared("lt", value);
  }

  /** One of the values is less or equal. */
  lte(value: Ordered): Criterion {
    return this.compared("lte", value);
  }

  /** One of the values is a text that begins so. */
  startsWith(beginning: string): Criterion {
    return this.compared("prefix", beginning);
  }

  /** There is a text, a number or a boolean at the name or below it. */
  exists(): Criterion {
    return this.compared("exists", "");
  }

  private compared(operator: string, value: Ordered | boolean): Criterion {
    // A condition on a value that no event can have, such as `undefined`, would guard nothing.
    if (!(["string", "bigint", "boolean"].includes(typeof value) || Number.isFinite(value))) {
      throw new TypeError(
        `cannot compare ${this.name} with ${String(value)}: give a text, a finite number or a boolean`,
      );
    }
    const name = this.name.startsWith(STORE_PREFIX) ? { key: this.name } : { field: this.name };
    const comparison = { ...name, operator: this.isNegated ? `not ${operator}` : operator, value: String(value) };
    return new Criterion([create(v1.TagSchema, comparison)]);
  }
}

/** Comparisons that one event must all match. */
export class Criterion {
  /** @internal */
  constructor(private readonly tags: v1.Tag[]) {}

  /** The other criteria must hold of the same event, too. */
  and(...others: Criterion[]): Criterion {
    if (!others.every((other) => other instanceof Criterion)) {
      throw new TypeError("and() joins only criteria: write a.and(b.or(c)) as a.and(b).or(a.and(c)), or as a text");
    }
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
  constructor(private readonly criteria: v1.Criterion[]) {}

  /** Whatever this query or one of the others matches. */
  or(...others: (Criterion | Query)[]): Query {
    return anyOf([this, ...others]);
  }

  /** @internal */
  messages(): v1.Criterion[] {
    return this.criteria;
  }
}

/** Names a field of an event's data, or an attribute. Dots join the keys of nested objects: `items.sku`. */
export function tag(name: string): Key {
  return new Key(name);
}

/** The events of this type. */
export function eventType(name: string): Criterion {
  return tag("__eventType").eq(name);
}

/** The events that one save has written. */
export function writeId(ofSave: string): Criterion {
  return tag("__writeId").eq(ofSave);
}

/** Whatever one of the alternatives matches. A node refuses a query without any. */
export function anyOf(alternatives: Iterable<Criterion | Query>): Query {
  return new Query([...alternatives].flatMap(criteriaOf));
}

export function queryMessage(query: QueryLike): v1.Query {
  return create(v1.QuerySchema, typeof query === "string" ? { text: query } : { criteria: criteriaOf(query) });
}

export function optionalQueryMessage(query: QueryLike | undefined): v1.Query | undefined {
  return query === undefined ? undefined : queryMessage(query);
}

function criteriaOf(query: Criterion | Query): v1.Criterion[] {
  if (query instanceof Criterion || query instanceof Query) return query.messages();
  throw new TypeError(`${String(query)} is no built query: write it like tag("seat").eq("4A")`);
}
