// The build fails unless the compiler refuses each of these slips.

import { combine, defineEvents } from "tidemark-client";
import { z } from "zod";
import { events, freeSeats } from "../examples/courses/courses.js";

const both = events.select("CourseDefined", "StudentSubscribed");
const orders = defineEvents({ Ordered: z.object({ items: z.array(z.object({ sku: z.string() })) }) }).select();

orders.where("items.sku", (sku) => sku.eq("a"));
// @ts-expect-error
orders.where("items.skew", (sku) => sku.eq("a"));
// @ts-expect-error: the current name comes first
defineEvents({ Paid: z.object({ customer: z.string() }) }, { Paid: { formerFields: { client: ["customer"] } } });
// @ts-expect-error: it always has a value
both.where({ course: null });
// @ts-expect-error
events.select("CourseDefind");
// @ts-expect-error
both.where({ cuorse: "c1" });
// @ts-expect-error: only one of the types has it
both.where({ student: "s1" });
// @ts-expect-error
both.where({ course: 1 });
// @ts-expect-error
both.latest().map((event) => event?.data.cuorse);
// @ts-expect-error
events.create("ReminderDue", { cuorse: "c1" });
// @ts-expect-error
combine({ seats: freeSeats("c1") }).map(({ saets }) => saets);
// @ts-expect-error: only create() checks the data
freeSeats("c1").decide(() => ({ type: "ReminderDue", data: { cuorse: "c1" } }));
