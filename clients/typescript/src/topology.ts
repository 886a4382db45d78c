// Tracks the members of the cluster, and chooses the node for the next call.
//
// The preferred node is the leader as far as known. Nodes forward, so a wrong guess costs time and never correctness.

import { status } from "@grpc/grpc-js";
import { type ApiError, isAboutCaller, localError } from "./errors.js";
import { Failure } from "./failure.js";
import { foreignIdentity } from "./identity.js";
import { debug } from "./log.js";
import type { Connector } from "./transport/connector.js";
import { Node } from "./transport/node.js";
import * as v1 from "./v1/index.js";
import { doze, now } from "./waiting.js";

const INFO_TIMEOUT_MS = 1000;
/** For the answer of a node that waits for an election. */
const SUCCESSOR_TIMEOUT_MS = 1500;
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
  /** Those that led to another cluster while the pinned one was answering. */
  private readonly neighbours = new WeakSet<Node>();
  /** The latest leader that the nodes have named. */
  private leader: { address: string; id: bigint; term: bigint } | undefined;
  private isSettled = false;
  private isCheckingForMove = false;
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
    connector.isReplaced = (address, signal) => this.isReplaced(address, signal);
  }

  learnFrom(node: Node, failure: Failure): void {
    this.learnOfRefusal(node, failure.error);
    if (failure.error.reason === "OTHER_CLUSTER" && !this.connector.discovers) void this.checkForMove();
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

  /** Asks all nodes about the cluster. If none of the pinned cluster answers, it returns why. */
  async refresh(): Promise<ApiError | undefined> {
    const { identity } = this.connector;
    const { pin } = identity;
    const answers = await Promise.all(this.nodes.map(async (node) => ({ node, answer: await ask(node) })));
    // Another round has moved the client meanwhile.
    if (identity.pin !== pin) return this.refresh();
    const infos = new Map<Node, Info>();
    const foreign = new Map<Node, ApiError>();
    const lost: string[] = [];
    let isCallerRefused = false;
    for (const { node, answer } of answers) {
      if (!(answer instanceof Failure)) {
        node.succeeded();
        this.neighbours.delete(node);
        infos.set(node, answer);
        continue;
      }
      this.learnOfRefusal(node, answer.error);
      isCallerRefused ||= isAboutCaller(answer.error);
      if (answer.error.reason === "OTHER_CLUSTER") foreign.set(node, answer.error);
      else if (answer.outcome === "refused") continue;
      node.failed();
      lost.push(`${node.address}: ${answer.error.message}`);
    }
    if (infos.size > 0) for (const node of foreign.keys()) this.neighbours.add(node);
    // A caller that is refused gains nothing by asking again soon.
    this.isSettled = infos.size > 0 && this.connector.discovers ? this.adopt(infos) : isCallerRefused;
    if (lost.length < answers.length) return undefined;
    // Another round may have discovered members meanwhile.
    const wereAllAsked = this.nodes.every((known) => answers.some(({ node }) => node === known));
    if (wereAllAsked && this.moveIfReplaced(foreign)) return this.refresh();
    const isHopeless = identity.isStrict && this.seeds.every((seed) => foreign.has(seed));
    return isHopeless ? foreign.get(this.seeds[0]) : localError(status.UNAVAILABLE, lost.join("; "));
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
    for (const node of [...this.nodes, ...this.retired]) node.pool.close();
  }

  /** Whether the node at this address has led, and another node names a later leader. */
  private async isReplaced(address: string, signal: AbortSignal): Promise<boolean> {
    const { leader } = this;
    const others = this.nodes.filter((node) => node.address !== address);
    const witness = others.find((node) => !node.isAvoided()) ?? others[0];
    if (leader?.address !== address || !witness) return false;
    const headers = { "tidemark-silent-leader": String(leader.id) };
    const attempt = { deadline: now() + SUCCESSOR_TIMEOUT_MS, signal, headers };
    const info = await witness
      .unary(v1.Cluster.method.getClusterInfo, new Uint8Array(), attempt)
      .catch(() => undefined);
    return info !== undefined && info.term > leader.term && info.leaderId !== 0n && info.leaderId !== leader.id;
  }

  /** After a round in which no node of the pinned cluster has answered. */
  private moveIfReplaced(foreign: Map<Node, ApiError>): boolean {
    const { identity } = this.connector;
    const answering = [...foreign].filter(([node]) => this.seeds.includes(node));
    // Members that have not applied the nonce yet report less.
    const all = answering.map(([, error]) => foreignIdentity(error) ?? "").sort((a, b) => b.length - a.length);
    const [reported] = all;
    if (identity.isStrict || !answering[0] || !reported || !all.every((one) => reported.startsWith(one))) return false;
    if (answering.length < this.seeds.length && answering.some(([node]) => this.neighbours.has(node))) return false;
    // A node that is only slow keeps its connection.
    if (reported.startsWith(identity.pin.text) || this.nodes.some((node) => node.pool.isConnected)) return false;
    identity.move(reported);
    for (const node of [...this.nodes, ...this.retired]) if (!this.seeds.includes(node)) node.pool.close();
    this.nodes = [...this.seeds];
    this.retired = [];
    for (const [node] of answering) node.succeeded();
    this.prefer(answering[0][0]);
    return true;
  }

  /** Without discovery nothing else asks the nodes. */
  private async checkForMove(): Promise<void> {
    if (this.isCheckingForMove) return;
    this.isCheckingForMove = true;
    await this.refresh();
    await doze(REFRESH_PAUSE_MS, this.closed);
    this.isCheckingForMove = false;
  }

  private async staysQuiet(): Promise<boolean> {
    await doze(this.connector.settings.refreshIntervalMs, this.refreshWanted.signal, this.closed);
    return !this.refreshWanted.signal.aborted;
  }

  /** While nothing is wrong it is enough that the preferred node says that it leads. */
  private async confirm(): Promise<boolean> {
    const node = this.preferred;
    const info = await ask(node);
    // If it knows a nonce that the pin lacks, a configured address must be asked.
    if (info instanceof Failure || info.clusterIdentity !== this.connector.identity.pin.text) return false;
    return info.leaderId === info.nodeId && this.adopt(new Map([[node, info]]));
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
    while (this.retired.length > NODES_MAX) this.retired.shift()?.pool.close();
    const leader = members.get(newest.leaderId);
    if (leader) this.leader = { address: leader.address, id: newest.leaderId, term: newest.term };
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

  private learnOfRefusal(node: Node, error: ApiError): void {
    if (error.reason === "UNAUTHENTICATED") this.connector.credentialsRefused();
    node.noticeForeign(error);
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
    return await node.clusterInfo({ deadline: now() + INFO_TIMEOUT_MS });
  } catch (thrown) {
    return thrown instanceof Failure ? thrown : Failure.broken(String(thrown));
  }
}
