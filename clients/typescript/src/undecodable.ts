// Finds the stored events that today's schemas cannot decode. Only the real decoder knows the upcasts and refinements.

import { create } from "@bufbuild/protobuf";
import type { Client } from "./client.js";
import type { Codec } from "./codec.js";
import { DecodeError } from "./errors.js";
import { type Event, eventOf } from "./events.js";
import type { CallOptions } from "./options.js";
import { type Query, queryMessage, tag } from "./query.js";
import * as v1 from "./v1/index.js";

/** One finding for each stored type. */
export async function undecodable(
  client: Client,
  boundary: string,
  codec: Codec,
  options: CallOptions,
): Promise<v1.QueryFinding[]> {
  const failures = new Map<string, { count: bigint; first: DecodeError }>();
  for await (const event of stored(client, boundary, tag("@type").in(codec.storedTypes), options)) {
    try {
      await codec.read(event);
    } catch (cause) {
      const known = failures.get(event.type) ?? {
        count: 0n,
        first: new DecodeError(event.position, event.type, cause),
      };
      failures.set(event.type, { ...known, count: known.count + 1n });
    }
  }
  return [...failures].map(([eventType, { count, first }]) => {
    const message = `${count} ${eventType} cannot be decoded. First error: ${first.message}`;
    return create(v1.QueryFindingSchema, { eventType, events: count, message });
  });
}

/** The scheduled events come first, so that none is missed if it happens meanwhile. */
async function* stored(client: Client, boundary: string, query: Query, options: CallOptions): AsyncGenerator<Event> {
  let fromPosition: v1.Position | undefined;
  do {
    const request = { boundary, query: queryMessage(query), fromPosition, count: 1000 };
    const page: v1.ListScheduledResponse = await client.call(v1.Schedules.method.listScheduled, request, options);
    yield* page.events.map(eventOf);
    fromPosition = page.nextPosition;
  } while (fromPosition);
  yield* client.read(boundary, query, options);
}
