// Counts events over as many pages as that takes.

import type { MessageInitShape } from "@bufbuild/protobuf";
import type { Client } from "./client.js";
import type { CallOptions } from "./options.js";
import * as v1 from "./v1/index.js";

type Request = Omit<MessageInitShape<typeof v1.CountEventsRequestSchema>, "$typeName">;

export async function countEvents(client: Client, request: Request, options: CallOptions): Promise<number> {
  const method = v1.EventStore.method.countEvents;
  let page = await client.call(method, request, options);
  let { count } = page;
  const untilPosition = request.untilPosition ?? page.headPosition;
  while (page.nextPosition) {
    page = await client.call(method, { ...request, fromPosition: page.nextPosition, untilPosition }, options);
    count += page.count;
  }
  return Number(count);
}
