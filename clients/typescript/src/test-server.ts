// One node in memory that ends with this process.

import { spawn } from "node:child_process";
import { mkdtemp, readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import type { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";

/** The shell cleans up when its input ends, so a test process that is killed leaves nothing behind. */
const SUPERVISE = '"$@" 2>log & exec >&-; read -r _; kill -9 $! 2>/dev/null; wait; rm -rf "$0"';

/** Returns its address. */
export async function startServer(): Promise<string> {
  const cwd = await mkdtemp(join(tmpdir(), "tidemark-test-"));
  const command = [program(), "server", "--engine=memory", "--listen=127.0.0.1:0"];
  const shell = spawn("/bin/sh", ["-c", SUPERVISE, cwd, ...command], {
    cwd,
    env: { PATH: process.env.PATH },
    stdio: ["pipe", "pipe", "ignore"],
    detached: true,
  });
  shell.unref();
  for await (const line of createInterface(shell.stdout)) {
    const [, address] = /serving clients on (\S+)/.exec(line) ?? [];
    if (!address) continue;
    (shell.stdout as Socket).unref();
    return address;
  }
  const advice = "install the package tidemark-server, or put tidemark on the PATH";
  throw new Error(`the server for tests did not start (${advice}): ${await readFile(join(cwd, "log"), "utf8")}`);
}

function program(): string {
  try {
    return createRequire(join(process.cwd(), "package.json")).resolve("tidemark-server/bin/tidemark");
  } catch {
    return "tidemark";
  }
}
