// Refuses properties that would silently lose a condition or data. Other unknown properties are accepted.
//
// The compiler finds them only in a literal, and not in JavaScript.

import { Position } from "./position.js";
import { Criterion, Query } from "./query.js";

/** Patterns match a name in lower case and without `_` and `-`. */
type Advice = [RegExp, string];

interface Place {
  what: string;
  known: string[];
  /** The known names whose misspelling loses something. */
  vital: string[];
  advice: Advice[];
  /** Where a query or a condition belongs. */
  condition: string;
}

const UNIT = "(in)?(ms|millis|milliseconds|s|secs?|seconds|minutes|hours|days)?";
const DELAY = new RegExp(`^delay${UNIT}$`);
const TTL = new RegExp(`^(ttl|timetolive|expires?|expiry|expiresafter)${UNIT}$`);
const MOMENT = /^(deliver|delivery|scheduled?|fire|due)at(ms)?$/;
const TAGS = /^(tags?|attrs?|labels)$/;
const KEY = /^(key|(idempotency|idempotence|idempotent|request)key)$/;
const QUERY = /^(quer(y|ies)|criteri(a|on)|filter|where|(event)?types?|tags?)$/;
const START = /^(after|from|start|since|position|(after|from|start)position|start(at|after|from))$/;
const CONDITION =
  /^(observ(e|ed|ations?)|(append|pre)?conditions?|expect(ed)?(position|version|revision)?|failif\w*|(only)?if|unless)$/;
const LOOSE_CONDITION = /^(query|after|position)$/;

const ON_THE_EVENT: Advice[] = [DELAY, TTL, MOMENT, TAGS, /^(fireif|attributes|metadata)$/].map((name) => [
  name,
  "it belongs on an event, as delayMs, deliverAt, ttlMs, fireIf, attributes or metadata",
]);
const OBSERVE = "a condition goes into the options of save(), as { observe: { query, position } }";
const FACTS = "a decision depends on its facts, the second argument of decide()";
const SECOND = "the query is the second argument; join several with or()";
const RANGE = "write { first, last }";
const CREATE = "it belongs to the group: write { create: { query, after } }";

function place(what: string, vital: string[], others: string[], condition: string, ...advice: Advice[]): Place {
  return { what, known: [...vital, ...others], vital, advice, condition };
}

const PLACES = {
  event: place(
    "an event",
    ["attributes", "metadata", "contentType", "delayMs", "deliverAt", "ttlMs", "fireIf"],
    ["type", "data", "id"],
    `${OBSERVE}, or into fireIf`,
    [DELAY, "write delayMs"],
    [MOMENT, "write deliverAt, with a Date"],
    [TTL, "write ttlMs"],
    [/^expiresat$/, "write ttlMs"],
    [TAGS, 'write attributes: { tag: ["a", "b"] }'],
    [/^meta$/, "write metadata"],
    [/^eventid$/, "write id"],
    [CONDITION, OBSERVE],
    [KEY, "the key goes into the options of the call"],
    [/^tracking$/, "it goes into the options of the call"],
  ),
  observation: place("an observation", ["after", "position"], ["query"], "join queries with and() or or()"),
  save: place(
    "the options of save()",
    ["observe", "tracking"],
    ["key", "timeoutMs", "signal"],
    OBSERVE,
    [CONDITION, OBSERVE],
    [LOOSE_CONDITION, OBSERVE],
    [KEY, "write key"],
    [/^data$/, "several events go into one array"],
    ...ON_THE_EVENT,
  ),
  decide: place(
    "the options of decide()",
    ["tracking", "fingerprint"],
    ["key", "attemptsMax", "eventsMax", "optimistic", "signal"],
    FACTS,
    [CONDITION, FACTS],
    [LOOSE_CONDITION, FACTS],
    [KEY, "write key"],
    ...ON_THE_EVENT,
  ),
  state: place("the options of state()", ["asOf"], ["eventsMax", "signal"], "write { asOf } for a past state"),
  read: place(
    "the options of read()",
    ["count", "descending", "consistency"],
    ["from", "after", "signal"],
    SECOND,
    [QUERY, SECOND],
    [START, "write from, which includes its position, or after"],
    [/^(limit|maxcount)$/, "write count"],
    [/^(reversed?|backwards?|desc|direction)$/, "write descending"],
    [/^(until|to|before)(position)?$/, "leave the loop at that position"],
  ),
  count: place(
    "the options of count()",
    [],
    ["timeoutMs", "signal"],
    SECOND,
    [QUERY, SECOND],
    [START, "it counts all matches"],
  ),
  parked: place("a range of parked events", ["first", "last"], ["timeoutMs", "signal", "confirm"], RANGE, [/./, RANGE]),
  latest: place("the options of latest()", [], ["timeoutMs", "signal"], SECOND, [QUERY, SECOND]),
  subscribe: place(
    "the options of subscribe()",
    ["query", "after", "resume", "consistency"],
    ["name", "signal"],
    "write { query, after }",
    [QUERY, "write query"],
    [START, "write after"],
    [/^subscriber(name)?$/, "write name"],
  ),
  worker: place(
    "the options of worker()",
    ["create", "changeQuery", "passContext"],
    ["concurrency", "graceMs", "name", "signal", "onError"],
    CREATE,
    [QUERY, CREATE],
    [START, CREATE],
    [/^order(ed)?by$/, "it belongs to the group: write { create: { orderedBy } }"],
  ),
  group: place(
    "a group",
    ["query", "after", "orderedBy"],
    [],
    "write { query, after }",
    [QUERY, "write query"],
    [START, "write after"],
    [/^(orderby|(ordering|partition)key)$/, "write orderedBy"],
  ),
  client: place("the options of a client", ["clusterIdentity"], [], "give it to a call", [
    /^clusterid$/,
    "write clusterIdentity",
  ]),
};

export function checkNames(where: keyof typeof PLACES, given: object | undefined): void {
  const { what, known, vital, advice, condition } = PLACES[where];
  const isQuery = typeof given === "string" || given instanceof Criterion || given instanceof Query;
  if (isQuery || given instanceof Position || given instanceof Date || (Array.isArray(given) && given.length > 0)) {
    const shown = isQuery ? "a query or a string" : Array.isArray(given) ? "an array" : "a position or a time";
    throw new TypeError(`${shown} cannot be used as ${what}: give an object; ${condition}`);
  }
  for (const name in given) {
    if (known.includes(name)) continue;
    const value: unknown = given[name as keyof object];
    // An event that was read has it, and may be saved again.
    if (value === undefined || value === null || (name === "expiresAt" && "writeId" in given)) continue;
    const plain = name.toLowerCase().replace(/[_-]/g, "");
    const meant = vital.find((right) => isNear(plain, right.toLowerCase()));
    const why =
      (meant && `write ${meant}`) ??
      advice.find(([pattern]) => pattern.test(plain))?.[1] ??
      ([value].flat().some(isCondition) ? condition : undefined);
    if (why) throw new TypeError(`${name} in ${what} would be ignored: ${why}`);
  }
}

/** For what follows the options of a call. */
export function checkSurplus(call: string, given: IArguments, expected: number): void {
  if (given.length <= expected) return;
  const isLost = (value: unknown) => isCondition(value) || (isObject(value) && ("observe" in value || "key" in value));
  if ([...given].slice(expected).flat().some(isLost)) {
    throw new TypeError(`${call}() takes ${expected} arguments: put all options into one object`);
  }
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

function isCondition(value: unknown): boolean {
  if (value instanceof Criterion || value instanceof Query) return true;
  return isObject(value) && "query" in value && ("position" in value || "after" in value);
}

/** Equal but for one letter, or for two neighbours that have changed places. */
function isNear(one: string, other: string): boolean {
  let same = 0;
  while (same < one.length && one[same] === other[same]) same++;
  const [a, b] = [one.slice(same), other.slice(same)];
  const isSwap = a[0] === b[1] && a[1] === b[0] && a.slice(2) === b.slice(2);
  return isSwap || a.slice(1) === b.slice(1) || a.slice(1) === b || a === b.slice(1);
}
