// Pays each order once, with the clients that Connect generates: `npm start URL…` reads the ids of orders from standard input.
// Beside that, a subscriber and a consumer of a group print the payments. All three turn to the next node when one fails.

import { createInterface } from "node:readline";
import { PassThrough } from "node:stream";
import { setTimeout } from "node:timers/promises";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { Code, ConnectError, createClient } from "@connectrpc/connect";
import { createConnectTransport as createNodeTransport } from "@connectrpc/connect-node";
import { createConnectTransport, createGrpcWebTransport } from "@connectrpc/connect-web";
import { Boundaries } from "./generated/tidemark/v1/boundaries_pb.js";
import { type Event, EventStore } from "./generated/tidemark/v1/event_store_pb.js";
import { type ConsumeRequestSchema, Groups } from "./generated/tidemark/v1/groups_pb.js";
import { Subscriptions } from "./generated/tidemark/v1/subscriptions_pb.js";
import { Direction, ErrorSchema, Reason } from "./generated/tidemark/v1/types_pb.js";

const boundary = "shop";
const START = { commitPosition: 0n, preparePosition: 0n };
const NOTHING = { commitPosition: -1n, preparePosition: -1n };
const FINAL = [Code.InvalidArgument, Code.AlreadyExists, Code.NotFound, Code.Unauthenticated, Code.PermissionDenied];

const urls = process.argv.length > 2 ? process.argv.slice(2) : ["http://127.0.0.1:7400"];

/** The transports of `connect-web` also work in a browser, which cannot send a stream of requests as a consumer does. */
const nodes = urls.map((baseUrl) => ({
  boundaries: createClient(Boundaries, createConnectTransport({ baseUrl })),
  events: createClient(EventStore, createConnectTransport({ baseUrl })),
  subscriptions: createClient(Subscriptions, createGrpcWebTransport({ baseUrl })),
  groups: createClient(Groups, createNodeTransport({ baseUrl, httpVersion: "2" })),
}));

let current = 0;

/** Repeats until a node has decided, which is safe for reads and for saves with a key. */
async function onAnyNode<T>(call: (node: (typeof nodes)[number]) => Promise<T>): Promise<T> {
  for (;;) {
    const tried = current;
    try {
      return await call(nodes[tried]);
    } catch (error) {
      if (FINAL.includes(ConnectError.from(error).code)) throw error;
    }
    current = (tried + 1) % nodes.length;
    await setTimeout(200);
  }
}

const orderOf = (event?: Event): string => JSON.parse(new TextDecoder().decode(event?.data)).orderId;

async function pay(orderId: string): Promise<boolean> {
  const query = { text: `orderId=${JSON.stringify(orderId)}` };
  const latest = { boundary, query, count: 1, direction: Direction.DESCENDING };
  if ((await onAnyNode((node) => node.events.getEvents(latest))).events.length > 0) return false;
  const save = {
    boundary,
    events: [{ eventType: "OrderPaid", data: new TextEncoder().encode(JSON.stringify({ orderId })) }],
    consistency: [{ query, position: NOTHING }],
    idempotencyKey: crypto.randomUUID(),
  };
  try {
    await onAnyNode((node) => node.events.saveEvents(save));
    return true;
  } catch (error) {
    if (ConnectError.from(error).findDetails(ErrorSchema)[0]?.reason === Reason.CONTEXT_CONFLICT) return false;
    throw error;
  }
}

async function subscribe(): Promise<void> {
  let afterPosition = START;
  await onAnyNode(async (node) => {
    for await (const { item } of node.subscriptions.catchUpSubscribeToEvents({ boundary, afterPosition })) {
      for (const event of item.case === "events" ? item.value.events : []) {
        console.log(`saw ${orderOf(event)}`);
        afterPosition = event.position ?? afterPosition;
      }
    }
    throw new ConnectError("the subscription has ended", Code.Unavailable);
  });
}

async function consume(): Promise<void> {
  await onAnyNode(async (node) => {
    const requests = new PassThrough({ objectMode: true });
    const send = (item: MessageInitShape<typeof ConsumeRequestSchema>["item"]) => requests.write({ item });
    send({ case: "open", value: { boundary, group: "billing", credit: 10 } });
    for await (const { item } of node.groups.consume(requests)) {
      for (const { event, deliveryTag, attempt } of item.case === "deliveries" ? item.value.deliveries : []) {
        console.log(`billed ${orderOf(event)}`);
        send({
          case: "settle",
          value: { deliveries: [{ deliveryTag, attempt }], verdict: { case: "ack", value: {} } },
        });
        send({ case: "credit", value: 1 });
      }
    }
    throw new ConnectError("the consumer has ended", Code.Unavailable);
  });
}

async function payAll(): Promise<void> {
  for await (const order of createInterface({ input: process.stdin })) {
    console.log((await pay(order)) ? `paid ${order}` : `${order} was paid before`);
  }
}

await onAnyNode((node) => node.boundaries.createBoundary({ definition: { name: boundary } }));
await onAnyNode((node) => node.groups.createGroup({ boundary, definition: { name: "billing" }, afterPosition: START }));
await Promise.race([payAll(), subscribe(), consume()]);
process.exit();
