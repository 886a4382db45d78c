import { debuglog } from "node:util";

/** `NODE_DEBUG=tidemark` shows these lines. They never have data or credentials. */
export const debug = debuglog("tidemark");
