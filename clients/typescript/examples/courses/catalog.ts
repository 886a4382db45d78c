import { DatabaseSync } from "node:sqlite";
import { Client, fromEnvironment, Projection, sqliteStore } from "tidemark-client";
import { events } from "./courses.js";

await using client = await Client.connect(fromEnvironment());
const db = new DatabaseSync("catalog.db");
db.exec("CREATE TABLE IF NOT EXISTS catalog (course TEXT PRIMARY KEY, name TEXT, seats INTEGER)");

const catalog = new Projection(client, {
  boundary: "school",
  name: "catalog",
  events: events.select("CourseDefined", "StudentSubscribed"),
  store: sqliteStore(db),
  apply(db, batch) {
    const insert = db.prepare("INSERT INTO catalog VALUES (?, ?, ?)");
    const takeSeat = db.prepare("UPDATE catalog SET seats = seats - 1 WHERE course = ?");
    for (const { type, data } of batch) {
      if (type === "CourseDefined") insert.run(data.course, data.name, data.capacity);
      else takeSeat.run(data.course);
    }
  },
});
await catalog.catchUp();
for (const { name, seats } of db.prepare("SELECT name, seats FROM catalog").all()) {
  console.log(`${name} has ${seats} free seats`);
}
