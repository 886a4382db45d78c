// Notices a key that may have been given to another command. It only warns: a true repeat may have made a new id.

import type { Attempts } from "./cluster.js";
import { TidemarkError } from "./errors.js";
import * as v1 from "./v1/index.js";

const PAGE = 100;

export async function warnOfOtherCondition(
  attempts: Attempts,
  { boundary, key, writeId }: { boundary: string; key: string; writeId: string },
  queries: v1.Query[],
): Promise<void> {
  try {
    const first = await firstCriteria(attempts, boundary, writeId);
    if (first.length === 0) return;
    const ours: v1.Criterion[] = [];
    for (const query of queries) ours.push(...(await criteriaOf(attempts, boundary, query)));
    if (asSet(first) === asSet(ours)) return;
  } catch (error) {
    if (error instanceof TidemarkError) return;
    throw error;
  }
  console.warn(
    `tidemark: the key ${JSON.stringify(key)} was first used in ${boundary} for a save with another condition, so this ` +
      "decision saves nothing and returns that result. Give each command its own key, and pass a fingerprint to have a " +
      "reused one refused",
  );
}

/** None at all if an erasure has changed them. */
async function firstCriteria(attempts: Attempts, boundary: string, writeId: string): Promise<v1.Criterion[]> {
  const criteria: v1.Criterion[] = [];
  for (let fromIndex = 0; ;) {
    const page = await attempts.unary(v1.EventStore.method.getWriteContext, {
      boundary,
      writeId,
      fromIndex,
      count: PAGE,
    });
    if (page.erasedFields.length > 0) return [];
    criteria.push(...page.observations.flatMap(({ query }) => query?.criteria ?? []));
    if (!page.nextIndex) return criteria;
    fromIndex = page.nextIndex;
  }
}

/** A node stores a text as criteria. */
async function criteriaOf(attempts: Attempts, boundary: string, query: v1.Query): Promise<v1.Criterion[]> {
  if (!query.text) return query.criteria;
  const { plans } = await attempts.unary(v1.EventStore.method.explainQuery, { boundary, query });
  return plans.flatMap(({ criterion }) => criterion ?? []);
}

function asSet(criteria: v1.Criterion[]): string {
  const joined = (texts: string[]) => JSON.stringify([...new Set(texts)].sort());
  const textOf = ({ field, key, operator, value }: v1.Tag) => JSON.stringify([field || key, operator || "eq", value]);
  return joined(criteria.map(({ tags }) => joined(tags.map(textOf))));
}
