// Eight withdrawals race for one account, which is never overdrawn.

import { randomUUID } from "node:crypto";
import { Client, fromEnvironment, latest, tag } from "tidemark-client";

type Entry = { account: string; balance: number };

class NotEnoughMoney extends Error {}

async function withdraw(client: Client, account: string, amount: number): Promise<void> {
  // Each event has the balance, so the latest one is all that a decision needs.
  await client.decide("bank", latest(tag("account").eq(account)), ({ events: [last] }) => {
    const balance = last?.json<Entry>().balance ?? 0;
    if (balance < amount) throw new NotEnoughMoney();
    return { type: "Withdrawn", data: { account, amount, balance: balance - amount } };
  });
}

await using client = await Client.connect(fromEnvironment());
const account = randomUUID();
await client.createBoundary("bank");
await client.save("bank", { type: "Opened", data: { account, balance: 100 } });

let granted = 0;
for (const result of await Promise.allSettled(Array.from({ length: 8 }, () => withdraw(client, account, 30)))) {
  if (result.status === "fulfilled") granted++;
  else if (!(result.reason instanceof NotEnoughMoney)) throw result.reason;
}
const { events } = await client.latest("bank", tag("account").eq(account));
console.log(`${granted} of 8 withdrawals were granted, and ${events[0]?.json<Entry>().balance} is left`);
