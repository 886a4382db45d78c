// Reads facts as of an earlier position, time or append.

import type { MessageInitShape } from "@bufbuild/protobuf";
import { Attempts } from "../cluster.js";
import { eventOf, type Written } from "../events.js";
import type { Facts, Found } from "../facts.js";
import { NOTHING, Position, positionMessage, positionOf, START } from "../position.js";
import { queryMessage, tag } from "../query.js";
import * as v1 from "../v1/index.js";
import { FactReader, type Reading } from "./reading.js";

export async function readAsOf(
  reading: Reading,
  facts: Facts[],
  eventsMax: number,
  asOf: Position | Date | Written,
): Promise<Found[]> {
  const given =
    asOf instanceof Date ? await positionAt(reading, asOf) : isWritten(asOf) ? await endOf(reading, asOf) : asOf;
  if (!(given instanceof Position)) {
    throw new TypeError(
      `asOf is ${String(asOf)}, but must be the result of a save, a Position or a Date: use Position.parse() or new Date()`,
    );
  }
  const position = given.equals(NOTHING) ? START : given;
  const found = await new FactReader(reading, facts, eventsMax, position).read();
  // The node refuses a position that was removed or lost, also while the facts were read.
  if (!position.equals(START)) await getOne(reading, { fromPosition: positionMessage(position) });
  return found;
}

function isWritten(asOf: unknown): asOf is Written {
  return "writeId" in Object(asOf);
}

/** The head just after an append. A scheduled event lies elsewhere, but has the time of its append. */
async function endOf(reading: Reading, { position: last, writeId, handles }: Written): Promise<Position> {
  const { cluster, boundary, options, bond } = reading;
  for (const at of [last, new Position(BigInt(`0x${writeId.slice(16, 32)}`), BigInt(`0x${writeId.slice(32)}`))]) {
    if (handles.includes(at.prepare)) return new Position(at.commit, last.prepare);
    const request = { boundary, fromPosition: positionMessage(at), count: 1 };
    // In this order, because the event may happen meanwhile.
    const scheduled = await new Attempts(cluster, options, bond).unary(v1.Schedules.method.listScheduled, request);
    const events = [...scheduled.events, ...(await getOne(reading, request)).events];
    const event = events.map(eventOf).find(({ position }) => position.equals(at));
    if (!event) continue;
    const then = await positionAt(reading, event.appendedAt);
    return then.prepare > last.prepare ? new Position(then.commit, last.prepare) : then;
  }
  throw new RangeError("the first and the last event of this append are gone or were moved: give a position or a time");
}

/** The cut or `NOTHING` if no event is that old. */
async function positionAt(reading: Reading, time: Date): Promise<Position> {
  const request = { query: queryMessage(tag("@time").lte(time)), direction: v1.Direction.DESCENDING };
  let page = await getOne(reading, request);
  // A page may end at the scan budget.
  while (page.events.length === 0 && page.hasMore) {
    page = await getOne(reading, { ...request, fromPosition: page.nextPosition });
  }
  return positionOf(page.events[0]?.position ?? page.readState?.removedTo);
}

function getOne(
  { cluster, boundary, options, bond }: Reading,
  request: MessageInitShape<typeof v1.GetEventsRequestSchema>,
): Promise<v1.GetEventsResponse> {
  return new Attempts(cluster, options, bond).unary(v1.EventStore.method.getEvents, { ...request, boundary, count: 1 });
}
