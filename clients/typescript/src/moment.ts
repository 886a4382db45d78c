// Converts a time in a query to the format in which the store writes event times.

const MOMENT =
  /^(\d{4}-\d\d-\d\d)(?:T(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d{1,3})?(?:Z|[+-](?:[01]\d|2[0-3]):[0-5]\d))?$/;

export function storedMoment(value: unknown): string {
  const stored = (value instanceof Date ? value : parse(String(value)))?.toJSON();
  // The store writes the years from 1 to 9999.
  if (stored && /^(?!0000)\d{4}-/.test(stored)) return stored;
  const forms = "a Date, a date like 2026-01-31, or a time with a zone like 2026-01-31T10:15:00Z";
  throw new TypeError(`cannot compare @time with ${String(value)}: give ${forms}`);
}

function parse(text: string): Date | undefined {
  const [, day] = MOMENT.exec(text) ?? [];
  // JavaScript would take 30 February for a day in March.
  return day && new Date(day).toJSON()?.startsWith(day) ? new Date(text) : undefined;
}
