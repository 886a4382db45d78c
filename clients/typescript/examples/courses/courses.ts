import { type Command, combine, type DataOf, defineEvents, toDecimal } from "tidemark-client";
import { z } from "zod";

export const events = defineEvents({
  CourseDefined: z.object({
    course: z.string(),
    name: z.string(),
    capacity: z.int(),
    price: z.transform(toDecimal),
    starts: z.coerce.date(),
  }),
  StudentSubscribed: z.object({ course: z.string(), student: z.string() }),
  ReminderDue: z.object({ course: z.string() }),
});

export class Refused extends Error {}

export function rival(course: string, name: string) {
  const defined = events.select("CourseDefined");
  return defined.where({ course }).or(defined.where({ name })).latest();
}

export function freeSeats(course: string) {
  const selected = events.select("CourseDefined", "StudentSubscribed").where({ course });
  return selected.fold(
    () => 0,
    (seats, { type, data }) => (type === "CourseDefined" ? data.capacity : seats - 1),
  );
}

export function coursesOf(student: string) {
  const selected = events.select("StudentSubscribed").where({ student });
  return selected.fold(
    () => new Set<string>(),
    (courses, { data }) => courses.add(data.course),
  );
}

export function define(data: DataOf<typeof events, "CourseDefined">): Command {
  return rival(data.course, data.name).decide((other) => {
    if (other) throw new Refused("the id or the name is taken");
    const deliverAt = new Date(data.starts.getTime() - 86_400_000);
    return [events.create("CourseDefined", data), events.create("ReminderDue", { course: data.course }, { deliverAt })];
  });
}

export function subscribe(course: string, student: string): Command {
  return combine({ seats: freeSeats(course), courses: coursesOf(student) }).decide(({ seats, courses }) => {
    if (courses.has(course)) return [];
    if (seats <= 0) throw new Refused(`${course} has no free seat`);
    if (courses.size >= 5) throw new Refused(`${student} has five courses`);
    return events.create("StudentSubscribed", { course, student });
  });
}
