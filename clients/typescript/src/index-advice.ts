// Derives the indexes that queries need from the plans of a node. All clients derive the same names (ADR 038).

import { equals } from "@bufbuild/protobuf";
import type { Client } from "./client.js";
import type { CallOptions } from "./options.js";
import { Query, type QueryLike, queryMessage } from "./query.js";
import * as v1 from "./v1/index.js";
import { sleep } from "./waiting.js";

const TYPE = "__eventType";
/** The built-in index and the order of the log serve these. */
const SERVED = [TYPE, "__dateCreated", "__commitPosition", "__preparePosition"];
const SHAPES_MAX = 1024;
const POLL_MS = 20;

interface Index {
  /** Its name is made of these. */
  words: string[];
  keys: string[];
  /** For a partial index of the events that lack fields. */
  where?: v1.Tag[];
}

export class IndexAdvice {
  private readonly explained = new Set<string>();

  constructor(private readonly client: Pick<Client, "call">) {}

  async ensure(boundary: string, queries: QueryLike[], options: CallOptions): Promise<string[]> {
    const plans = await Promise.all(queries.map((query) => this.plans(boundary, query, options)));
    const wanted = plans.flat().flatMap(lacking);
    wanted.sort((one, other) => (String(one.words) < String(other.words) ? -1 : 1));
    const absent = await this.absent(boundary, wanted, options);
    const missing = new Map(absent.map((index) => [nameOf(index.words), index]));
    const { createIndex, getIndex } = v1.Indexes.method;
    for (const [name, { keys, where }] of missing) {
      const definition = {
        name,
        fields: keys.map((jsonKey) => ({ jsonKey })),
        where: where && { criteria: [{ tags: where }] },
      };
      await this.client.call(createIndex, { boundary, definition }, options);
    }
    for (const name of new Set(wanted.map(({ words }) => nameOf(words)))) {
      while ((await this.client.call(getIndex, { boundary, name }, options)).index?.state !== v1.IndexState.READY) {
        await sleep(POLL_MS);
      }
    }
    return [...missing.keys()];
  }

  /** Looks at the plan of each criterion once, whatever its values. */
  async warnOfScans(boundary: string, query: Query, options: CallOptions): Promise<void> {
    for (const criterion of query.messages()) {
      const shape = `${boundary},${shapeOf(criterion)}`;
      if (this.explained.has(shape) || this.explained.size >= SHAPES_MAX) continue;
      const plans = await this.plans(boundary, new Query([criterion]), options);
      const wanted = plans.flatMap((plan) => lacking(plan).filter(({ where }) => where || scans(plan)));
      const fields = (await this.absent(boundary, wanted, options))
        .map(({ words, where }) => (where ? `the events without ${words.slice(1, -1).join(" and ")}` : words.at(-1)))
        .join(", ");
      if (fields && !this.explained.has(shape)) {
        const advice = `call client.ensureIndexes("${boundary}", [model, …]) at startup`;
        console.warn(`tidemark: a decision scans ${boundary} because no index covers ${fields}: ${advice}`);
      }
      this.explained.add(shape);
    }
  }

  /** A plan passes over a partial index that exists if another one also has the matching events. */
  private async absent(boundary: string, wanted: Index[], options: CallOptions): Promise<Index[]> {
    if (!wanted.some(({ where }) => where)) return wanted;
    const { indexes } = await this.client.call(v1.Indexes.method.listIndexes, { boundary }, options);
    const names = indexes.map(({ definition }) => definition?.name);
    return wanted.filter(({ words, where }) => !where || !names.includes(nameOf(words)));
  }

  private async plans(boundary: string, query: QueryLike, options: CallOptions): Promise<v1.CriterionPlan[]> {
    const request = { boundary, query: queryMessage(query) };
    return (await this.client.call(v1.EventStore.method.explainQuery, request, options)).plans;
  }
}

function nameIn(tag: v1.Tag): string {
  return tag.field || tag.key;
}

/** Each event type has its own index of the events that lack a field. */
function shapeOf({ tags }: v1.Criterion): string {
  const isByType = tags.some(({ operator }) => operator === "not exists");
  const shapes = tags.map((tag) => `${nameIn(tag)} ${tag.operator} ${isByType && tag.key === TYPE ? tag.value : ""}`);
  return [...new Set(shapes.sort())].join();
}

function scans(plan: v1.CriterionPlan): boolean {
  return plan.indexes.every((index) => index === TYPE);
}

/** The indexes that would help. */
function lacking(plan: v1.CriterionPlan): Index[] {
  const comparedBy = (...operators: string[]) =>
    plan.filters.filter((tag) => operators.includes(tag.operator) && !SERVED.includes(nameIn(tag))).map(nameIn);
  const equal = comparedBy("", "eq").map((name) => [name]);
  const [range] = comparedBy("gt", "gte", "lt", "lte", "prefix");
  if (!range && equal.length === 0) return forMissingFields(plan);
  // A node prefers the index of the type to a range, unless one index has both.
  const wanted = range && equal.length === 0 && scans(plan) ? [[...plan.indexes, range]] : equal;
  return wanted.map((keys) => ({ words: keys, keys }));
}

/** No index has entries for a missing field. But a partial one can hold just the events that lack it. */
function forMissingFields({ criterion, filters, indexes }: v1.CriterionPlan): Index[] {
  const tags = criterion?.tags ?? [];
  const type = tags.find(({ key, operator }) => key === TYPE && ["", "eq"].includes(operator));
  const missing = new Map(filters.filter(({ operator }) => operator === "not exists").map((tag) => [nameIn(tag), tag]));
  // The node may read all events of the type through any index that begins with the type.
  const isFound = (tag: v1.Tag) => tag.key !== TYPE && !filters.some((filter) => equals(v1.TagSchema, filter, tag));
  if (!type || missing.size === 0 || tags.some(isFound)) return [];
  const sorted = [...missing].sort(([one], [other]) => Buffer.compare(Buffer.from(one), Buffer.from(other)));
  const words = ["without", ...sorted.map(([name]) => name), type.value];
  return indexes.includes(nameOf(words))
    ? []
    : [{ words, keys: [TYPE], where: [type, ...sorted.map(([, tag]) => tag)] }];
}

function nameOf(keys: string[]): string {
  const joined = keys.join("\n");
  const fnv = Buffer.from(joined).reduce((hash, byte) => Math.imul(hash ^ byte, 0x01000193) >>> 0, 0x811c9dc5);
  return `by_${(joined.match(/[A-Za-z0-9]+/g) ?? []).join("_").slice(0, 48)}_${fnv.toString(16).padStart(8, "0")}`;
}
