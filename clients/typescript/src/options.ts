// The addresses, timeouts and limits of a client.

import { Credentials } from "./credentials.js";
import { checkNames } from "./slips.js";

export const ATTEMPT_TIMEOUT_MS = 10_000;

export const DEFAULT_ADDRESS = "127.0.0.1:7400";

/** Timers take 32 bits. */
export const INT32_MAX = 2 ** 31 - 1;

/** Files in PEM, which may be replaced while the client runs: new calls use them within a second. */
export interface Tls {
  /** The authority that has signed the certificates of the nodes. By default those that Node.js trusts. */
  ca?: string;
  /** The client's own certificate and its key. */
  identity?: { certificate: string; key: string };
}

/** How a client reaches its cluster. */
export interface Options {
  /**
   * `host:port` of one or more members, in a list or with commas. Default `127.0.0.1:7400`.
   *
   * `https://` before an address encrypts, and `http://` does not. Without a scheme an address is encrypted if there is
   * `tls`, or if another one has `https://`.
   */
  addresses?: string | readonly string[];
  tls?: Tls;
  /** They are sent in plain text to loopback only. */
  credentials?: Credentials;
  /**
   * Talk only to the cluster with this `client.clusterIdentity`. By default the client pins the cluster that it finds at
   * `addresses`, and moves with a warning if another one has replaced it there, as after a restore.
   */
  clusterIdentity?: string;
  /** Whether to learn the other members and follow the leader. Default true. */
  discovery?: boolean;
  /** For one call with all its attempts. Default 30 s. */
  requestTimeoutMs?: number;
  /** For one attempt at one node. Default 10 s, and all the time of the call for a request above 64 KiB. */
  attemptTimeoutMs?: number;
  /** How long a call waits for a connection before it turns to another node. Default 500 ms. */
  connectTimeoutMs?: number;
  /** How often the client asks for the members while nothing fails. Default 5 s. */
  refreshIntervalMs?: number;
  /** The saves that are under way at once. Further ones wait, within their time. Default 4,096. */
  maxInFlight?: number;
  /** The largest answer that the client takes. Default 32 MiB. */
  maxMessageBytes?: number;
}

/** Options, or only their addresses. */
export type Target = Options | string | readonly string[];

/** For what can be given up. */
export interface Cancellable {
  /** Gives the call up: it then throws the signal's reason. A save may have been written all the same. */
  signal?: AbortSignal;
}

/** For one call. */
export interface CallOptions extends Cancellable {
  /** Replaces the client's `requestTimeoutMs`. */
  timeoutMs?: number;
}

type Optional = "tls" | "credentials" | "clusterIdentity";
export type Settings = Required<Omit<Options, Optional>> & Pick<Options, Optional>;

/**
 * The options that the variables of the `tidemark` command give: `TIDEMARK_URL`, `TIDEMARK_CA`,
 * `TIDEMARK_CLIENT_CERTIFICATE`, `TIDEMARK_CLIENT_KEY`, `TIDEMARK_CLUSTER_IDENTITY`, and `TIDEMARK_TOKEN` or else
 * `TIDEMARK_TOKEN_FILE`. An empty variable counts as none.
 */
export function fromEnvironment(): Options {
  const names = ["URL", "CA", "CLIENT_CERTIFICATE", "CLIENT_KEY", "TOKEN", "TOKEN_FILE"];
  const [url, ca, certificate, key, token, file] = names.map((name) => process.env[`TIDEMARK_${name}`] || undefined);
  if (!certificate !== !key) {
    throw new TypeError("TIDEMARK_CLIENT_CERTIFICATE must be set together with TIDEMARK_CLIENT_KEY");
  }
  const identity = certificate && key ? { certificate, key } : undefined;
  const ofFile = file ? Credentials.tokenFile(file) : undefined;
  const clusterIdentity = process.env.TIDEMARK_CLUSTER_IDENTITY;
  return {
    ...(clusterIdentity && { clusterIdentity }),
    addresses: url ?? DEFAULT_ADDRESS,
    tls: ca || identity ? { ca, identity } : undefined,
    credentials: token ? Credentials.token(token) : ofFile,
  };
}

export function settingsOf(target: Target): Settings {
  const options = (typeof target === "string" || Array.isArray(target) ? { addresses: target } : target) as Options;
  checkNames("client", options);
  return {
    ...options,
    addresses: options.addresses ?? DEFAULT_ADDRESS,
    discovery: options.discovery ?? true,
    requestTimeoutMs: positive("requestTimeoutMs", options.requestTimeoutMs ?? 30_000),
    attemptTimeoutMs: positive("attemptTimeoutMs", options.attemptTimeoutMs ?? ATTEMPT_TIMEOUT_MS),
    connectTimeoutMs: positive("connectTimeoutMs", options.connectTimeoutMs ?? 500),
    refreshIntervalMs: positive("refreshIntervalMs", options.refreshIntervalMs ?? 5_000),
    maxInFlight: positive("maxInFlight", options.maxInFlight ?? 4096),
    maxMessageBytes: positive("maxMessageBytes", options.maxMessageBytes ?? 32 << 20),
  };
}

export function positive(name: string, value: number, max = INT32_MAX): number {
  if (!(typeof value === "number" && value >= 1 && value <= max)) {
    throw new RangeError(`${name} is ${value}, but must be a number from 1 to ${max}`);
  }
  return Math.floor(value);
}
