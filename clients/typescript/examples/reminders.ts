// An invoice becomes overdue after a delay, unless it is paid by then. A worker sends the reminders until Ctrl-C.

import { Client, eventType, fromEnvironment, NOTHING, START, tag } from "tidemark-client";

const DUE_IN_MS = 3000;

await using client = await Client.connect(fromEnvironment());
await client.createBoundary("invoices");

async function issue(invoice: string): Promise<void> {
  const unpaid = { query: eventType("InvoicePaid").and(tag("invoice").eq(invoice)), position: NOTHING };
  const events = [
    { type: "InvoiceIssued", data: { invoice } },
    // The cluster keeps this event until it is due, and then checks the condition.
    { type: "InvoiceOverdue", data: { invoice }, delayMs: DUE_IN_MS, fireIf: [unpaid] },
  ];
  // With a key of its own, a second run of this program issues nothing twice.
  await client.save("invoices", events, { key: `issue ${invoice}` });
}

await issue("A-1");
await client.save("invoices", { type: "InvoicePaid", data: { invoice: "A-1" } }, { key: "pay A-1" });
await issue("A-2");

const reminders = client.worker("invoices", "reminders", {
  create: { query: eventType("InvoiceOverdue"), after: START },
});
process.once("SIGINT", () => reminders.stop());
const { acked } = await reminders.run(({ event }) => {
  console.log("please pay invoice", event.json<{ invoice: string }>().invoice);
});
console.log("reminders sent:", acked);
