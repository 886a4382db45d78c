// The program that `scripts/check/exchange/exchangers.py` describes.

import { createInterface } from "node:readline";
import {
  Client,
  Decimal,
  defineEvents,
  type Events,
  fromEnvironment,
  type Operand,
  toDecimal,
  type Versions,
} from "tidemark-client";
import { z } from "zod";

type Sample = z.ZodType<Record<string, unknown>>;
type Comparison = "eq" | "ne" | "gt" | "gte" | "lte";

/** Converts between a value and the notation of the test. */
interface Notation {
  parse(text: never): unknown;
  show(value: never): unknown;
}

interface Kind extends Notation {
  events: Events<{ Sample: Sample }>;
  /** The name of the field in the code. */
  name?: string | undefined;
}

interface Command {
  do: "declare" | "write" | "read" | "check";
  kind: string;
  boundary: string;
  serial: number;
  value: unknown;
  comparisons: Comparison[];
}

const TEXT: Notation = { parse: String, show: String };
const NUMBER: Notation = { parse: Number, show: String };
const BIGINT: Notation = { parse: BigInt, show: String };
const TIME: Notation = {
  parse: (nanoseconds: string) => new Date(Number(BigInt(nanoseconds) / 1_000_000n)),
  show: (time: Date) => String(BigInt(time.getTime()) * 1_000_000n),
};

function kind(fields: z.ZodRawShape, notation: Notation, versions: Versions = {}): Kind {
  const Sample: Sample = z.object({ serial: z.int(), ...fields });
  return { ...notation, events: defineEvents({ Sample }, { Sample: versions }), name: Object.keys(fields)[0] };
}

function mapValues(entries: object, convert: (value: never) => unknown): object {
  return Object.fromEntries(Object.entries(entries).map(([key, value]) => [key, convert(value as never)]));
}

const int64 = z.coerce.bigint();
const KINDS: Record<string, Kind> = {
  boolean: kind({ datum: z.boolean() }, { parse: JSON.parse, show: String }),
  int32: kind({ datum: z.int32() }, NUMBER),
  int64: kind({ datum: int64 }, BIGINT),
  uint64: kind({ datum: int64 }, BIGINT),
  float: kind({ datum: z.number() }, NUMBER),
  decimal: kind({ datum: z.transform(toDecimal) }, { parse: (text: string) => new Decimal(text), show: String }),
  string: kind({ datum: z.string() }, TEXT),
  enum: kind({ datum: z.enum(["STANDARD", "EXPRESS"]) }, TEXT),
  uuid: kind({ datum: z.uuid().toLowerCase() }, TEXT),
  date: kind({ datum: z.iso.date() }, TEXT),
  time: kind({ datum: z.coerce.date() }, TIME),
  duration: kind({ datum: int64 }, BIGINT),
  bytes: kind(
    { datum: z.base64() },
    {
      parse: (hex: string) => Buffer.from(hex, "hex").toString("base64"),
      show: (base64: string) => Buffer.from(base64, "base64").toString("hex"),
    },
  ),
  optional_string: kind({ datum: z.string().optional() }, TEXT),
  optional_int64: kind({ datum: int64.optional() }, BIGINT),
  optional_time: kind({ datum: z.coerce.date().optional() }, TIME),
  list: kind({ datum: z.array(z.string()) }, { parse: Array.from, show: Array.from }),
  map: kind(
    { datum: z.record(z.string(), int64) },
    { parse: (entries) => mapValues(entries, BigInt), show: (entries) => mapValues(entries, String) },
  ),
  nested: kind(
    { datum: z.object({ city: z.string(), zip: int64 }) },
    {
      parse: ({ city, zip }: { city: string; zip: string }) => ({ city, zip: BigInt(zip) }),
      show: (address) => mapValues(address, String),
    },
  ),
  without_field: kind({}, TEXT),
  with_default: kind({ datum: int64.default(0n) }, BIGINT),
  renamed_in_code: kind({ label: z.string() }, TEXT, { storedFields: { label: "datum" } }),
  readers_first: kind({ datum: z.string() }, TEXT, { formerly: ["Specimen"], formerFields: { datum: ["label"] } }),
  renamed: kind({ label: z.string() }, TEXT, {
    storedAs: "Specimen",
    formerly: ["Sample"],
    formerFields: { label: ["datum"] },
  }),
  euros: kind({ datum: int64 }, BIGINT, { storedAs: "SampleV1" }),
  upcast: kind({ datum: int64 }, BIGINT, {
    formerly: ["SampleV1"],
    upcast: (data, stored) => (stored.type === "SampleV1" ? { ...data, datum: Number(data.datum) * 100 } : data),
  }),
};

const client = await Client.connect(fromEnvironment());

async function read({ events, name, show }: Kind, { boundary, serial, comparisons }: Command): Promise<object> {
  const own = events.select().where({ serial } as never);
  const event = await client.state(boundary, own.latest());
  if (!event) throw new Error("the event is missing");
  const value = (name && event.data[name]) ?? null;
  const matches: Record<string, boolean | null> = {};
  for (const comparison of comparisons) {
    let selection: typeof own;
    try {
      selection = own.where(name as never, (key) => key[comparison](value as Operand as never));
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
      matches[comparison] = null;
      continue;
    }
    matches[comparison] = (await client.state(boundary, selection.latest())) !== undefined;
  }
  return { value: value === null ? null : show(value as never), matches };
}

async function answer(command: Command): Promise<object> {
  const { boundary, serial, value } = command;
  const known = KINDS[command.kind] as Kind;
  const { events, name, parse } = known;
  if (command.do === "read") return read(known, command);
  if (command.do === "check") {
    const findings = await client.check(boundary, [events.select()]);
    const undecodable = findings.filter(({ field }) => field === "");
    return { undecodable: undecodable.reduce((sum, finding) => sum + Number(finding.events), 0) };
  }
  if (command.do === "write") {
    const fields = name && value !== null ? { [name]: parse(value as never) } : {};
    await client.save(boundary, events.create("Sample", { serial, ...fields }));
  } else {
    await client.declare(boundary, events);
  }
  return {};
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await answer(JSON.parse(line)).catch((error) => ({ error: String(error) }))));
}
await client.close();
