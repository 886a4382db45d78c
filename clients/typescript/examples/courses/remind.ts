import { Client, fromEnvironment, START } from "tidemark-client";
import { events } from "./courses.js";

await using client = await Client.connect(fromEnvironment());
const reminders = events.select("ReminderDue");
const worker = client.worker("school", "reminders", { create: { query: reminders, after: START } });
await worker.run(async ({ event }) => {
  const { data } = await reminders.decode(event);
  console.log(data.course, "starts tomorrow");
  worker.stop(); // A service would keep running.
});
