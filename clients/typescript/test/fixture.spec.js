// The test kit under vitest.

import { fixture } from "tidemark-client/testing";
import { expect, test } from "vitest";

test.for([1, 2])("test %i has a boundary of its own", { timeout: 60_000 }, async (_, context) => {
  const { client, boundary, given } = await fixture(context);
  await given({ type: "Paid", data: {} });
  expect(await client.count(boundary)).toBe(1);
});
