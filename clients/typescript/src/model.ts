// Decision models and commands. Each model is one of the facts of `decide`, so only nodes match events.

import type { Codec } from "./codec.js";
import type { DecideOptions } from "./decide.js";
import type { Written } from "./events.js";
import type { Facts, Found } from "./facts.js";
import type { Position } from "./position.js";
import { anyOf, type Query } from "./query.js";
import type { EncodedEvent } from "./typed.js";

/** The events that the rules of a command want to save, if any. */
export type Ruling = EncodedEvent | readonly EncodedEvent[] | undefined;

/** A decision on models, for `Client.execute`. {@link Model.decide} makes one. */
export interface Command {
  readonly model: Model<Ruling>;
}

/** For `Client.state`. */
export interface StateOptions extends Pick<DecideOptions, "eventsMax" | "signal"> {
  /**
   * Ignores the events after this position, append, or time by the leader's clock. A cached model is folded from the
   * start. Events that have expired or were removed since then are missing, and so are erased fields.
   */
  asOf?: Position | Date | Written;
}

/** Each call of `take` gives what was read for the next facts. */
type Fold<S> = (take: () => Found) => Promise<S>;

/** A state that is folded from the events of a query. A `Selection` makes one, and {@link combine} joins several. */
export class Model<S> {
  /** The events that it depends on. */
  readonly query: Query;
  /** @internal */
  readonly facts: Facts[];
  /** @internal */
  readonly fold: Fold<S>;
  /** @internal */
  readonly codecs: Codec[];

  /** @internal */
  constructor(query: Query, facts: Facts[], codecs: Codec[], fold: Fold<S>) {
    this.codecs = codecs;
    this.query = query;
    this.facts = facts;
    this.fold = fold;
  }

  /** A model whose state is derived from this one's. */
  map<T>(derive: (state: S) => T | Promise<T>): Model<T> {
    return new Model(this.query, this.facts, this.codecs, async (take) => derive(await this.fold(take)));
  }

  /**
   * A command that saves the events that `rules` returns. To refuse, `rules` throws. It runs again after a conflict, so
   * it must have no side effects.
   */
  decide(rules: (state: S) => Ruling | Promise<Ruling>): Command {
    return { model: this.map(rules) };
  }

  /** @internal */
  stateOf(found: Found[]): Promise<S> {
    let next = 0;
    return this.fold(() => found[next++] as Found);
  }
}

/** One model for an object or an array of models. Its state has the same shape, and is read as of one position. */
export function combine<S extends object>(models: { [K in keyof S]: Model<S[K]> }): Model<S> {
  const parts = Object.entries<Model<unknown>>(models);
  if (!parts.every(([, model]) => model instanceof Model)) throw new TypeError("write combine({ name: model, … })");
  const query = anyOf(parts.map(([, model]) => model.query));
  const facts = parts.flatMap(([, model]) => model.facts);
  const codecs = parts.flatMap(([, model]) => model.codecs);
  return new Model(query, facts, codecs, async (take) => {
    const states = new Map<string, unknown>();
    for (const [name, model] of parts) states.set(name, await model.fold(take));
    return (Array.isArray(models) ? [...states.values()] : Object.fromEntries(states)) as S;
  });
}
