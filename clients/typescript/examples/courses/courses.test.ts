import { test } from "node:test";
import { Decimal } from "tidemark-client";
import { fixture } from "tidemark-client/testing";
import { define, events, Refused, subscribe } from "./courses.js";

const pottery = { course: "c1", name: "Pottery", capacity: 1, price: new Decimal("120.50"), starts: new Date("2099") };

test("the last seat is given once", async (t) => {
  const { given, when } = await fixture(t, { strict: events });
  await given(events.create("CourseDefined", pottery))
    .when(subscribe("c1", "s1"))
    .thenSaves(events.create("StudentSubscribed", { course: "c1", student: "s1" }));
  await when(subscribe("c1", "s2")).thenThrows(/no free seat/);
});

test("names are unique", async (t) => {
  const { given } = await fixture(t);
  await given(events.create("CourseDefined", pottery))
    .when(define({ ...pottery, course: "c2" }))
    .thenThrows(Refused);
});
