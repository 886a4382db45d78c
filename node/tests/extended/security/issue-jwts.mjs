// Writes jwts.json: one key and one JWT for each algorithm, signed by another library than the one that verifies them.
// The private keys are thrown away.
//
//     node issue-jwts.mjs > jwts.json
import { constants, generateKeyPairSync, sign } from "node:crypto";

const rsa = ["rsa", { modulusLength: 2048 }];
const algorithms = {
  RS256: [rsa, "sha256", {}],
  PS256: [rsa, "sha256", { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: 32 }],
  ES256: [["ec", { namedCurve: "P-256" }], "sha256", { dsaEncoding: "ieee-p1363" }],
  ES384: [["ec", { namedCurve: "P-384" }], "sha384", { dsaEncoding: "ieee-p1363" }],
  EdDSA: [["ed25519"], null, {}],
};
const part = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
const keys = [];
const jwts = {};
for (const [alg, [kind, hash, options]] of Object.entries(algorithms)) {
  const { publicKey, privateKey } = generateKeyPairSync(...kind);
  const claims = { iss: "https://issuer.invalid", aud: "tidemark", sub: alg, exp: Date.UTC(2200, 0) / 1000 };
  const signed = `${part({ alg, kid: alg })}.${part(claims)}`;
  keys.push({ ...publicKey.export({ format: "jwk" }), kid: alg, use: "sig" });
  jwts[alg] = `${signed}.${sign(hash, Buffer.from(signed), { key: privateKey, ...options }).toString("base64url")}`;
}
console.log(JSON.stringify({ keys, jwts }, null, 1));
