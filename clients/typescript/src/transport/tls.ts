// The files of TLS, which may be replaced while a client runs.

import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { createSecureContext, type SecureContext } from "node:tls";
import { debug } from "../log.js";
import type { Tls } from "../options.js";
import { now } from "../waiting.js";

const READ_EVERY_MS = 1000;

export class TlsFiles {
  readonly hasIdentity: boolean;
  readonly #read: () => (string | undefined)[];
  #contents: (string | undefined)[];
  #context: SecureContext;
  #goodUntil = now() + READ_EVERY_MS;

  constructor({ ca, identity }: Tls) {
    const files = [
      ca === undefined ? undefined : pemFile("tls.ca", ca),
      identity && pemFile("tls.identity", identity.certificate),
      identity && pemFile("tls.identity", identity.key),
    ];
    this.hasIdentity = Boolean(identity);
    this.#read = () => files.map((read) => read?.());
    this.#contents = this.#read();
    this.#context = contextOf(this.#contents);
  }

  /** The same object until the files change. */
  context(): SecureContext {
    if (now() >= this.#goodUntil) this.#reload();
    return this.#context;
  }

  /** A node has not accepted the caller. */
  refused(): void {
    this.#goodUntil = 0;
  }

  #reload(): void {
    this.#goodUntil = now() + READ_EVERY_MS;
    try {
      const contents = this.#read();
      if (contents.every((content, index) => content === this.#contents[index])) return;
      checkComplete(contents);
      this.#context = contextOf(contents);
      this.#contents = contents;
      debug("the files of TLS have changed");
    } catch (error) {
      debug("the former files of TLS stay in use: %s", (error as Error).message);
    }
  }
}

function contextOf([ca, cert, key]: (string | undefined)[]): SecureContext {
  return createSecureContext({ ca, cert, key });
}

/** Files are replaced one after the other, and Node.js takes half an authority or a key of another kind silently. */
function checkComplete([ca, certificate, key]: (string | undefined)[]): void {
  for (const block of ca?.split(/(?=-----BEGIN )/) ?? []) {
    if (/^-----BEGIN [A-Z ]*CERTIFICATE/.test(block)) new X509Certificate(block);
  }
  if (certificate && key && !new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key))) {
    throw new Error("the key is not that of the certificate");
  }
}

function pemFile(option: string, path: string): () => string {
  if (path.includes("-----BEGIN ")) throw new TypeError(`${option} takes the path of a file, not its content`);
  const absolute = resolve(path);
  return () => {
    try {
      const pem = readFileSync(absolute, "utf8");
      if (!pem.includes("-----BEGIN ")) throw new Error("it is not in PEM");
      return pem.trimStart();
    } catch (error) {
      throw new TypeError(`${option}: cannot use ${path}: ${(error as Error).message}`);
    }
  };
}
