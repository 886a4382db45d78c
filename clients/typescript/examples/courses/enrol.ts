import { Client, Decimal, fromEnvironment } from "tidemark-client";
import { coursesOf, define, events, freeSeats, Refused, rival, subscribe } from "./courses.js";

await using client = await Client.connect(fromEnvironment());
await client.createBoundary("school");
await client.declare("school", events);
await client.ensureIndexes("school", [rival("", ""), freeSeats(""), coursesOf("")]);

const starts = new Date(Date.now() + 86_400_000 + 2000);
const pottery = { course: "c1", name: "Pottery", capacity: 2, price: new Decimal("120.50"), starts };
for (const command of [define(pottery), define(pottery), ...["s1", "s2", "s3"].map((s) => subscribe("c1", s))]) {
  try {
    await client.execute("school", command);
    console.log("done");
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    console.log("refused:", error.message);
  }
}
