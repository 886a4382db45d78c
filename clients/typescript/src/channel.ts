// Makes the channels of one client, encrypted or not.

import { readFileSync } from "node:fs";
import { isIP, isIPv4, isIPv6 } from "node:net";
import { checkServerIdentity, createSecureContext, type SecureContext } from "node:tls";
import { credentials, Client as GrpcClient } from "@grpc/grpc-js";
import type { Authorizer } from "./credentials.js";
import type { Settings, Tls } from "./options.js";
import { VERSION } from "./version.js";

const ADDRESS = /^(?:(https?):\/\/)?(([\w.-]+|\[[0-9A-Fa-f:.]+\]):(\d{1,5}))\/?$/;

export interface Endpoint {
  /** `host:port`. */
  address: string;
  /** Without brackets. */
  host: string;
  tls: SecureContext | undefined;
  /** It is encrypted, or goes to loopback. */
  isPrivate: boolean;
}

/** What all channels of a client have in common. */
export class Connector {
  readonly authorizer: Authorizer | undefined;
  readonly discovers: boolean;
  readonly seeds: Endpoint[];
  private readonly tls: SecureContext | undefined;

  constructor(readonly settings: Settings) {
    const given = typeof settings.addresses === "string" ? settings.addresses.split(",") : settings.addresses;
    const addresses = given.map((address) => address.trim());
    const isWanted = settings.tls || addresses.some((address) => address.startsWith("https://"));
    const areAllPlain = addresses.every((address) => address.startsWith("http://"));
    this.tls = isWanted && !areAllPlain ? secureContext(settings.tls ?? {}) : undefined;
    this.authorizer = settings.credentials?.authorizer();
    this.discovers = settings.discovery && !this.authorizer?.isOfOneNode();
    this.seeds = addresses.map((address) => this.endpoint(address));
  }

  endpoint(given: string): Endpoint {
    const [, scheme, address, host, port] = ADDRESS.exec(given) ?? [];
    if (!address || !host || Number(port) > 65535 || (host.startsWith("[") && !isIPv6(host.slice(1, -1)))) {
      throw new TypeError(`"${given}" is not a valid address: give host:port`);
    }
    const tls = scheme === "http" ? undefined : this.tls;
    const isLoopback = host === "localhost" || host === "[::1]" || (isIPv4(host) && host.startsWith("127."));
    const isPrivate = tls !== undefined || isLoopback;
    if (this.authorizer && !isPrivate) throw inPlainText(given);
    return { address, host: host.replace(/[[\]]/g, ""), tls, isPrivate };
  }

  channel({ address, host, tls }: Endpoint): GrpcClient {
    const security = tls
      ? credentials.createFromSecureContext(tls, {
          checkServerIdentity: (_, shown) => checkServerIdentity(host, shown),
        })
      : credentials.createInsecure();
    // Without the scheme, a host named `unix` would be a path.
    return new GrpcClient(`dns:${address}`, security, {
      // gRPC would send an IP address as the server's name, which TLS forbids and newer Node.js refuses.
      ...(tls && isIP(host)
        ? { "grpc.ssl_target_name_override": "ip.invalid", "grpc.default_authority": address }
        : {}),
      "grpc.primary_user_agent": `tidemark-typescript/${VERSION}`,
      "grpc.max_receive_message_length": this.settings.maxMessageBytes,
      // The client chooses the node and decides about retries.
      "grpc.enable_retries": 0,
      "grpc.enable_http_proxy": 0,
      "grpc.service_config_disable_resolution": 1,
      // A channel that replaces a silent one must not get the same connection.
      "grpc.use_local_subchannel_pool": 1,
      "grpc.initial_reconnect_backoff_ms": 100,
      "grpc.max_reconnect_backoff_ms": 1000,
      "grpc.dns_min_time_between_resolutions_ms": 1000,
      "grpc.enable_channelz": 0,
      // With the default, a page would wait after every 64 KiB.
      "grpc-node.flow_control_window": 1 << 20,
    });
  }
}

export function inPlainText(address: string): TypeError {
  return new TypeError(`credentials would go to ${address} in plain text: put https:// before its address`);
}

function secureContext({ ca, identity }: Tls): SecureContext {
  return createSecureContext({
    ca: ca === undefined ? undefined : readPem("tls.ca", ca),
    key: identity && readPem("tls.identity", identity.key),
    cert: identity && readPem("tls.identity", identity.certificate),
  });
}

function readPem(option: string, path: string): Buffer {
  if (path.includes("-----BEGIN ")) throw new TypeError(`${option} takes the path of a file, not its content`);
  try {
    const pem = readFileSync(path, "utf8");
    if (!pem.includes("-----BEGIN ")) throw new Error("it is not in PEM");
    return Buffer.from(pem.trimStart());
  } catch (error) {
    throw new TypeError(`${option}: cannot use ${path}: ${(error as Error).message}`);
  }
}
