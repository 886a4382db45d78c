// A gRPC server that answers as a test tells it to.

import { once } from "node:events";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { AnySchema, anyPack } from "@bufbuild/protobuf/wkt";
import { Metadata, Server, ServerCredentials, status } from "@grpc/grpc-js";
import { v1 } from "tidemark-client";
import { clientFor } from "./support.js";

export const LOST = status.UNAVAILABLE;
export const SILENT = Symbol("silent");
export const PAUSE = Symbol("pause");

export function refusal(reason, fields = {}) {
  return create(v1.ErrorSchema, { reason: v1.Reason[reason], ...fields });
}

export function trailers(error) {
  const detail = toBinary(AnySchema, anyPack(v1.ErrorSchema, error));
  const encoded = new BinaryWriter().tag(3, WireType.LengthDelimited).bytes(detail).finish();
  return Metadata.fromHttp2Headers({ "grpc-status-details-bin": Buffer.from(encoded).toString("base64") });
}

/**
 * `script[method]` has what each request gets: a message, a code, a refusal or SILENT, or a list of them and PAUSE. The last
 * entry serves all further requests. The messages for saves are results.
 */
export async function mockNode(t, script = {}, options = {}) {
  const server = new Server(options);
  const node = { script: { Ping: [{}], GetServerInfo: [{}], ...script }, requests: {}, headers: {}, ended: [], server };
  node.client = (options) => clientFor(t, { addresses: node.address, discovery: false, ...options });
  for (const service of Object.values(v1).filter((each) => each.kind === "service")) {
    for (const method of service.methods) {
      node.requests[method.name] = [];
      node.headers[method.name] = [];
      const encode = (fields) => Buffer.from(toBinary(method.output, create(method.output, fields)));
      const decode = (bytes) => fromBinary(method.input, bytes);
      server.register(
        `/${service.typeName}/${method.name}`,
        (call) => serve(node, method, call),
        encode,
        decode,
        "bidi",
      );
    }
  }
  const port = await promisify(server.bindAsync.bind(server))("127.0.0.1:0", ServerCredentials.createInsecure());
  node.address = `127.0.0.1:${port}`;
  t.after(() => server.forceShutdown());
  return node;
}

function serve(node, { name }, call) {
  node.headers[name].push(call.metadata.getMap());
  call.sendMetadata(Metadata.fromHttp2Headers({ "tidemark-incarnation": "7" }));
  call.on("data", async (request) => {
    node.requests[name].push(request);
    const script = node.script[name] ?? [status.UNIMPLEMENTED];
    for (const step of [script.length > 1 ? script.shift() : script[0]].flat()) {
      if (step === PAUSE) {
        await setTimeout(500);
        continue;
      }
      const isRefusal = step.$typeName === v1.ErrorSchema.typeName;
      if (step === SILENT) return once(call, "cancelled").then(() => node.ended.push(name));
      if (typeof step === "number") return call.emit("error", { code: step, details: "" });
      if (name === "SaveEventsStream") {
        return call.write({
          requestId: request.requestId,
          result: { case: isRefusal ? "error" : "written", value: step },
        });
      }
      if (isRefusal) return call.emit("error", { code: status.FAILED_PRECONDITION, metadata: trailers(step) });
      call.write(step);
    }
    call.end();
  });
}
