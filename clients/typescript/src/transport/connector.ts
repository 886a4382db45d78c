// The addresses of one client, and what all its connections have in common.

import { connect, isIP, isIPv4, isIPv6, type Socket } from "node:net";
import { connect as connectSecurely, type SecureContext } from "node:tls";
import type { Authorizer } from "../credentials.js";
import { Identity } from "../identity.js";
import type { Settings } from "../options.js";
import { TlsFiles } from "./tls.js";

const ADDRESS = /^(?:(https?):\/\/)?(([\w.-]+|\[[0-9A-Fa-f:.]+\]):(\d{1,5}))\/?$/;
/** For each address of a name but the last. The default of 250 ms would never reach a distant node. */
const ADDRESS_TIMEOUT_MS = 1000;

export interface Endpoint {
  /** `host:port`. */
  address: string;
  /** Without brackets. */
  host: string;
  port: number;
  tls: TlsFiles | undefined;
  /** It is encrypted, or goes to loopback. */
  isPrivate: boolean;
  /** The application has given it, and no node. */
  isConfigured: boolean;
}

export class Connector {
  readonly authorizer: Authorizer | undefined;
  readonly identity: Identity;
  readonly discovers: boolean;
  readonly seeds: Endpoint[];
  /** The topology puts its method here. */
  isReplaced = async (_address: string, _signal: AbortSignal) => false;
  private readonly tls: TlsFiles | undefined;

  constructor(readonly settings: Settings) {
    const given = typeof settings.addresses === "string" ? settings.addresses.split(",") : settings.addresses;
    const addresses = given.map((address) => address.trim());
    const isWanted = settings.tls || addresses.some((address) => address.startsWith("https://"));
    const areAllPlain = addresses.every((address) => address.startsWith("http://"));
    this.tls = isWanted && !areAllPlain ? new TlsFiles(settings.tls ?? {}) : undefined;
    this.authorizer = settings.credentials?.authorizer();
    this.identity = new Identity(settings.clusterIdentity);
    this.discovers = settings.discovery && !this.authorizer?.isOfOneNode();
    this.seeds = addresses.map((address) => ({ ...this.endpoint(address), isConfigured: true }));
  }

  get credentialsCanChange(): boolean {
    return Boolean(this.authorizer?.canChange || this.tls?.hasIdentity);
  }

  credentialsRefused(): void {
    this.authorizer?.refused();
    this.tls?.refused();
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
    return { address, host: host.replace(/[[\]]/g, ""), port: Number(port), tls, isPrivate, isConfigured: false };
  }
}

export function dial({ host, port }: Endpoint, secureContext: SecureContext | undefined): Socket {
  const target = { host, port, autoSelectFamily: true, autoSelectFamilyAttemptTimeout: ADDRESS_TIMEOUT_MS };
  if (!secureContext) return connect(target);
  // TLS forbids an IP address as the name of a server. The certificate is checked against the host all the same.
  const servername = isIP(host) ? undefined : host;
  return connectSecurely({ ...target, secureContext, servername, rejectUnauthorized: true, ALPNProtocols: ["h2"] });
}

export function inPlainText(address: string): TypeError {
  return new TypeError(`credentials would go to ${address} in plain text: put https:// before its address`);
}
