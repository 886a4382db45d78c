// Tracks the members of the cluster, and chooses the node for the next call.
//
// The preferred node is the leader as far as known. Nodes forward, so a wrong guess costs time and never correctness.

import { status } from "@grpc/grpc-js";
import type { Connector } from "./channel.js";
import { type ApiError, isAboutCaller, localError } from "./errors.js";
import { Failure } from "./failure.js";
import { debug } from "./log.js";
import { Node } from "./node.js";
import * as v1 from "./v1/index.js";
import { doze, now } from "./waiting.js";

const INFO_TIMEOUT_MS = 1000;
/** However many calls fail, the nodes are asked at most this often. */
const REFRESH_PAUSE_MS = 200;
const NODES_MAX = 64;

type Info = v1.GetClusterInfoResponse;

export class Topology {
  preferred: Node;
  /** They stay, in case the members cannot be reached at the addresses that they advertise. */
  private readonly seeds: [Node, ...Node[]];
  private nodes: Node[];
  /** Former members, whose streams may still be open. */
  private retired: Node[] = [];
  private isSettled = false;
  private refreshWanted = new AbortController();

  constructor(
    private readonly connector: Connector,
    private readonly closed: AbortSignal,
  ) {
    const [first, ...others] = connector.seeds.map((endpoint) => new Node(endpoint, connector));
    if (!first) throw new TypeError("no address to connect to: give at least one");
    this.seeds = [first, ...others];
    this.nodes = [...this.seeds];
    this.preferred = first;
  }

  learnFrom(node: Node, failure: Failure): void {
    this.learnOfCredentials(failure.error);
    const { move } = failure.rule();
    if (move === "stay") return;
    if (!this.refreshWanted.signal.aborted) this.refreshWanted.abort();
    if (move === "avoid") node.failed();
    const { detail } = failure.error;
    const named =
      move === "follow hint" && detail.case === "leaderHint" ? this.nodeAt(detail.value.address) : undefined;
    if (named && named !== node && !named.isAvoided()) {
      this.prefer(named);
    } else if (move !== "stay and refresh" && node === this.preferred) {
      const index = this.nodes.indexOf(node);
      const others = [...this.nodes.slice(index + 1), ...this.nodes.slice(0, index)];
      this.prefer(others.find((other) => !other.isAvoided()) ?? others[0] ?? node);
    }
  }

  /** Asks all nodes about the cluster. If none answers, it returns why. */
  async refresh(): Promise<ApiError | undefined> {
    const answers = await Promise.all(this.nodes.map(async (node) => ({ node, answer: await ask(node) })));
    const infos = new Map<Node, Info>();
    const lost: string[] = [];
    let isCallerRefused = false;
    for (const { node, answer } of answers) {
      if (!(answer instanceof Failure)) {
        node.succeeded();
        infos.set(node, answer);
      } else if (answer.outcome === "refused") {
        this.learnOfCredentials(answer.error);
        isCallerRefused ||= isAboutCaller(answer.error);
      } else {
        node.failed();
        lost.push(`${node.address}: ${answer.error.message}`);
      }
    }
    // A caller that is refused gains nothing by asking again soon.
    this.isSettled = infos.size > 0 && this.connector.discovers ? this.adopt(infos) : isCallerRefused;
    return lost.length === answers.length ? localError(status.UNAVAILABLE, lost.join("; ")) : undefined;
  }

  async keepFresh(): Promise<void> {
    while (!this.closed.aborted) {
      const began = now();
      await this.refresh();
      await doze(began + REFRESH_PAUSE_MS - now(), this.closed);
      while (this.isSettled && (await this.staysQuiet()) && (await this.confirm()));
      this.refreshWanted = new AbortController();
    }
  }

  close(): void {
    for (const node of [...this.nodes, ...this.retired]) node.close();
  }

  private async staysQuiet(): Promise<boolean> {
    await doze(this.connector.settings.refreshIntervalMs, this.refreshWanted.signal, this.closed);
    return !this.refreshWanted.signal.aborted;
  }

  /** While nothing is wrong it is enough that the preferred node says that it leads. */
  private async confirm(): Promise<boolean> {
    const node = this.preferred;
    const info = await ask(node);
    return !(info instanceof Failure) && info.leaderId === info.nodeId && this.adopt(new Map([[node, info]]));
  }

  /** Takes over what the answers say, and tells whether the leader is preferred now. */
  private adopt(infos: Map<Node, Info>): boolean {
    const newest = [...infos.values()].reduce((one, other) => (isNewer(other, one) ? other : one));
    // Where a node has answered it can be reached, whatever address it goes by among the members.
    const members = new Map([...infos].reverse().map(([node, info]) => [info.nodeId, node]));
    for (const { nodeId, clientAddress } of newest.members) {
      const node = members.get(nodeId) ?? this.nodeAt(clientAddress);
      if (node) members.set(nodeId, node);
    }
    const sorted = [...members].sort(([one], [other]) => Number(one - other)).map(([, node]) => node);
    const nodes = [...new Set([...sorted, ...this.seeds])];
    this.retired = [...this.retired, ...this.nodes].filter((node) => !nodes.includes(node));
    this.nodes = nodes;
    while (this.retired.length > NODES_MAX) this.retired.shift()?.close();
    const leader = members.get(newest.leaderId);
    const isFound = leader !== undefined && !leader.isAvoided();
    if (isFound) this.prefer(leader);
    else if (!nodes.includes(this.preferred)) this.prefer(nodes[0] ?? this.seeds[0]);
    return isFound;
  }

  /** The known node with this address, or a new one if the client may learn it. */
  private nodeAt(address: string): Node | undefined {
    const known = this.nodes.find((node) => node.address === address);
    if (known || !this.connector.discovers || this.nodes.length >= NODES_MAX || this.closed.aborted) return known;
    try {
      this.nodes.push(new Node(this.connector.endpoint(address), this.connector));
    } catch {
      // A hint that is no address is like none.
      return undefined;
    }
    return this.nodes.at(-1);
  }

  private prefer(node: Node): void {
    if (node !== this.preferred) debug("turning from %s to %s", this.preferred.address, node.address);
    this.preferred = node;
  }

  private learnOfCredentials(error: ApiError): void {
    if (error.reason === "UNAUTHENTICATED") this.connector.authorizer?.refused();
  }
}

/** The highest term counts, and of its answers the leader's own. */
function isNewer(one: Info, other: Info): boolean {
  const difference = one.term - other.term || one.leaderId - other.leaderId;
  return difference === 0n ? one.nodeId === one.leaderId : difference > 0n;
}

/** It never throws, because nobody waits for the refresh in the background. */
async function ask(node: Node): Promise<Info | Failure> {
  try {
    return await node.unary(v1.Cluster.method.getClusterInfo, new Uint8Array(), { deadline: now() + INFO_TIMEOUT_MS });
  } catch (thrown) {
    return thrown instanceof Failure ? thrown : Failure.broken(String(thrown));
  }
}
