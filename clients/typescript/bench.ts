// Measures the CPU that saves cost this process: `bench.js ADDRESS WAY AT_ONCE`.
//
// For each line of input it makes that many saves, and prints the microseconds of one. Without arguments it prints the
// pairs of ways. The stubs get the same event, and neither a key nor a deadline.

import { createInterface } from "node:readline";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { credentials, Client as GrpcClient } from "@grpc/grpc-js";
import { Client, v1 } from "tidemark-client";

const DATA = { account: "a-17", amount: 42, note: "x".repeat(213) };

interface Way {
  save(): Promise<unknown>;
  close(): unknown;
}

function client(address: string): Way {
  const connected = new Client(address);
  return { save: () => connected.save("bench", { type: "Paid", data: DATA }), close: () => connected.close() };
}

/** What generated stubs of grpc-js do: one unary call for each save. */
function stubs(address: string): Way {
  const channel = new GrpcClient(address, credentials.createInsecure());
  const { input, output } = v1.EventStore.method.saveEvents;
  const save = () =>
    new Promise((resolve, reject) => {
      channel.makeUnaryRequest(
        "/tidemark.v1.EventStore/SaveEvents",
        (request: v1.SaveEventsRequest) => Buffer.from(toBinary(input, request)),
        (answer) => fromBinary(output, answer),
        create(input, { boundary: "bench", events: [{ eventType: "Paid", data: Buffer.from(JSON.stringify(DATA)) }] }),
        (error, written) => (error ? reject(error) : resolve(written)),
      );
    });
  return { save, close: () => channel.close() };
}

async function repeat(way: Way, saves: number, atOnce: number): Promise<void> {
  let left = saves;
  const loop = async () => {
    while (left-- > 0) await way.save();
  };
  await Promise.all(Array.from({ length: atOnce }, loop));
}

const [address, name, atOnce] = process.argv.slice(2);
if (address === undefined) {
  console.log("client stubs");
} else {
  const way = name === "client" ? client(address) : stubs(address);
  for await (const saves of createInterface(process.stdin)) {
    const before = process.cpuUsage();
    await repeat(way, Number(saves), Number(atOnce));
    const { user, system } = process.cpuUsage(before);
    console.log((user + system) / Number(saves));
  }
  await way.close();
}
