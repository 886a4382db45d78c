// The comparisons of one call of `Selection.where`, and the query that they become.

import { inspect } from "node:util";
import { type Alternatives, both, negation, type Tag } from "./alternatives.js";
import type { Codec } from "./codec.js";
import { Criterion, checkAlternatives, Key, type Operand, Query, tagMessage } from "./query.js";
import { NeverMatches, Untranslatable } from "./stored-field.js";
import { Translator } from "./translate.js";
import type * as v1 from "./v1/index.js";

/** Until it is translated, a comparison is a tag with a name that no field has. */
const MARK = "\0";

export class Where {
  readonly paths = new Set<string>();
  /** See `Translator.doubts`. */
  private readonly doubts: Promise<void>[] = [];
  readonly #marked = new Map<string, Map<Codec, Alternatives>>();

  /** By the stored event type. */
  constructor(private readonly codecs: ReadonlyMap<string, Codec>) {}

  key(path: string): Key<Operand> {
    return new Key(path, (operator, value) => this.#compare(path, operator, value));
  }

  /** Replaces the marks. The first tag of each criterion is its event type. */
  resolved(query: Query): Query {
    const criteria = query.messages().flatMap(({ tags }) => {
      const codec = this.codecs.get(tags[0]?.value ?? "") as Codec;
      const parts = tags.map((tag) => this.#resolved(tag, codec));
      const alternatives = parts.every((part) => part.length === 1) ? [parts.flat(2)] : parts.reduce(both);
      return alternatives.flatMap((all) => new Criterion(all.map(tagMessage)).messages());
    });
    if (criteria.length === 0)
      throw new TypeError("no event can match this selection: its comparisons contradict each other");
    checkAlternatives(criteria.length);
    return new Query(criteria, [...query.doubts, ...this.doubts]);
  }

  #compare(path: string, operator: string, value: unknown): Criterion {
    const refusal = (type: string, error: unknown) =>
      error instanceof Untranslatable
        ? new TypeError(
            `a node cannot compare ${path} of ${type} with ${inspect(value)}: ${error.message}. Compare something ` +
              "else, or compare the stored JSON with where(tag(…))",
          )
        : error;
    const byCodec = new Map<Codec, Alternatives>();
    const nevers: NeverMatches[] = [];
    for (const codec of new Set(this.codecs.values())) {
      const translator = new Translator(codec.fieldsOf);
      const how = operator.replace("not ", "") || "eq";
      try {
        byCodec.set(codec, translator.translate(path, how, value));
        this.paths.add(path);
      } catch (error) {
        if (!(error instanceof NeverMatches)) throw refusal(codec.type, error);
        byCodec.set(codec, how === "ne" ? [[]] : []);
        nevers.push(error);
      }
      for (const doubt of translator.doubts) {
        const failure = doubt.catch((error: unknown) => Promise.reject(refusal(codec.type, error)));
        failure.catch(() => {});
        this.doubts.push(failure);
      }
    }
    if (nevers.length === byCodec.size) {
      throw new TypeError(`${path} can never match ${inspect(value)}: ${nevers[0]?.message}`);
    }
    const name = MARK + this.#marked.size;
    this.#marked.set(name, byCodec);
    return new Criterion([tagMessage({ name, operator, value: "" })]);
  }

  #resolved({ key, field, operator, value }: v1.Tag, codec: Codec): Alternatives {
    const alternatives = this.#marked.get(field)?.get(codec);
    if (!alternatives) return [[{ name: field || key, operator, value }]];
    if (operator.startsWith("not ")) return negation(alternatives);
    // Equality has two spellings, and a save that is repeated with its key must have the same bytes.
    const spelt = (tag: Tag) => (operator === "eq" && !tag.operator ? { ...tag, operator } : tag);
    return alternatives.map((tags) => tags.map(spelt));
  }
}
