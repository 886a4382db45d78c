// The cached model, the deadline and the reaction that the README shows.

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineEvents, NOTHING, START } from "tidemark-client";
import { z } from "zod";
import { newBoundary } from "./support.js";

const ofBooking = z.object({ booking: z.string() });
const events = defineEvents({
  Paid: ofBooking.extend({ cents: z.int() }),
  Confirmed: ofBooking,
  Overdue: ofBooking,
  Cancelled: ofBooking.extend({ refund: z.int() }),
});

function paid(booking) {
  const payments = events.select("Paid").where({ booking });
  const add = (total, { data }) => total + data.cents;
  return payments.fold(() => 0, add, { name: "paid", version: 1 });
}

function deadline(booking) {
  const unconfirmed = { query: events.select("Confirmed").where({ booking }), position: NOTHING };
  return events.create("Overdue", { booking }, { delayMs: 900_000, fireIf: [unconfirmed] });
}

async function cancel(event) {
  const { booking } = (await events.select("Overdue").decode(event)).data;
  return paid(booking).decide((refund) => events.create("Cancelled", { booking, refund }));
}

test("a booking that is not confirmed in time is refunded", async (t) => {
  const { client, boundary } = await newBoundary(t);
  const { handles } = await client.save(boundary, [deadline("b-1"), deadline("b-2")]);
  const payments = [300, 400].map((cents) => events.create("Paid", { booking: "b-2", cents }));
  await client.save(boundary, [events.create("Confirmed", { booking: "b-1" }), ...payments]);
  for (const handle of handles) await client.reschedule(boundary, handle, new Date());

  const create = { query: events.select("Overdue"), after: START };
  const worker = client.worker(boundary, "cancellations", { create });
  const react = client.reaction(boundary, cancel);

  await worker.run((work) => react(work).finally(() => worker.stop()));
  const cancelled = await client.state(boundary, events.select("Cancelled").latest());
  assert.deepEqual(cancelled.data, { booking: "b-2", refund: 700 });
  assert.equal((await client.scheduledOutcome(boundary, handles[0])).state, "dropped");
});
