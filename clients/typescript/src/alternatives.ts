// Boolean algebra on comparisons, which keeps translated queries small.

import { checkAlternatives } from "./query.js";

export interface Tag {
  name: string;
  /** As in `v1.Tag`. */
  operator: string;
  value: string;
}

/** An event matches if it matches all tags of one of them. */
export type Alternatives = Tag[][];

export const ALWAYS: Alternatives = [[]];

export function both(left: Alternatives, right: Alternatives): Alternatives {
  checkAlternatives(left.length * right.length);
  const possible = left
    .flatMap((one) => right.map((other) => [...one, ...other.filter((tag) => !has(one, tag))]))
    .filter((tags) => !tags.map(negated).some((opposite) => has(tags, opposite) || follows(opposite, tags)))
    .map((tags) => tags.filter((tag) => !follows(tag, tags)));
  const isCovered = (tags: Tag[], at: number) =>
    possible.some(
      (other, otherAt) =>
        (other.length < tags.length || (other.length === tags.length && otherAt < at)) &&
        other.every((tag) => has(tags, tag)),
    );
  return possible.filter((tags, at) => !isCovered(tags, at));
}

export function negation(alternatives: Alternatives): Alternatives {
  return alternatives.map((tags) => tags.map((tag) => [negated(tag)])).reduce(both, ALWAYS);
}

function negated(tag: Tag): Tag {
  return { ...tag, operator: isNegative(tag) ? tag.operator.slice("not ".length) : `not ${tag.operator || "eq"}` };
}

function isNegative({ operator }: Tag): boolean {
  return operator.startsWith("not ");
}

function has(tags: Tag[], { name, operator, value }: Tag): boolean {
  return tags.some((tag) => tag.name === name && tag.value === value && (tag.operator || "eq") === (operator || "eq"));
}

/** Whether another of the tags implies it. Where nothing exists, no comparison holds. */
function follows(tag: Tag, tags: Tag[]): boolean {
  const isWithin = (inner: Tag, outer: Tag) => inner.name === outer.name || inner.name.startsWith(`${outer.name}.`);
  const others = tags.filter((other) => !has([other], tag));
  if (tag.operator === "exists") return others.some((other) => !isNegative(other) && isWithin(other, tag));
  return isNegative(tag) && others.some((other) => other.operator === "not exists" && isWithin(tag, other));
}
