// Turns a kubeconfig into a token. A private key only signs that token: it is neither sent nor stored.
import { parse } from "yaml";
import { t } from "../text";
import { base64url, fromBase64 } from "./http";
import type { Credentials } from "./session";

/** Returns the credentials of the current context. Those from a certificate last until expires (ms since 1970). */
export async function credentialsOf(text: string, expires: number): Promise<Credentials> {
  const { user, namespace } = currentContext(text);
  const [certificate, key] = [user["client-certificate-data"], user["client-key-data"]];
  // Ignoring these would give the session more rights than kubectl has with the same file.
  if (user.as || user["as-groups"]) throw new Error(t.signIn.impersonates);
  if (certificate && key) return { token: await prove(certificate, key, expires), ...namespace };
  if (user.token) return { token: String(user.token), ...namespace };
  throw new Error(user.exec || user["auth-provider"] ? t.signIn.needsProgram : t.signIn.needsFiles);
}

function currentContext(text: string) {
  try {
    const config = parse(text);
    const { context } = config.contexts.find((c: any) => c.name === config["current-context"]) ?? config.contexts[0];
    const user: Record<string, any> = config.users.find((u: any) => u.name === context.user).user ?? {};
    return { user, namespace: context.namespace ? { namespace: String(context.namespace) } : {} };
  } catch {
    throw new Error(t.signIn.notAKubeconfig);
  }
}

/** Makes the token that server/auth/authn/proof.go describes. */
async function prove(certificateData: string, keyData: string, expires: number): Promise<string> {
  try {
    const x5c = blocks(certificateData)
      .filter((b) => b.type === "CERTIFICATE")
      .map((b) => b.base64);
    const message = "skiff-certificate." + base64url(JSON.stringify({ x5c, exp: Math.floor(expires / 1000) }));
    const { type, base64 } = blocks(keyData).find((b) => b.type.endsWith("PRIVATE KEY"))!;
    const key = await importKey(type, fromBase64(base64));
    const signature = await crypto.subtle.sign(
      { name: key.algorithm.name, hash: "SHA-256" },
      key,
      new TextEncoder().encode(message),
    );
    return `${message}.${base64url(signature)}`;
  } catch {
    throw new Error(t.signIn.badKey);
  }
}

/** Returns the PEM blocks in a kubeconfig's data. */
function blocks(data: string) {
  const found = atob(data).matchAll(/-----BEGIN ([A-Z ]+)-----([^-]+)-----END/g);
  return [...found].map(([, type, body]) => ({ type, base64: body.replace(/\s/g, "") }));
}

/** Encodes a DER element of up to 64 KiB. */
function der(tag: number, content: number[]): number[] {
  const n = content.length;
  return [tag, ...(n < 0x80 ? [n] : n < 0x100 ? [0x81, n] : [0x82, n >> 8, n & 0xff]), ...content];
}

const oid = (hex: string) =>
  der(
    6,
    hex.match(/../g)!.map((byte) => parseInt(byte, 16)),
  );
const curve = (namedCurve: string, id: string) => ({
  name: "ECDSA",
  namedCurve,
  identifier: [...oid("2a8648ce3d0201"), ...oid(id)],
});

/** The kinds of keys, with their AlgorithmIdentifier (RFC 5480, RFC 8017). */
const algorithms = [
  curve("P-256", "2a8648ce3d030107"),
  curve("P-384", "2b81040022"),
  curve("P-521", "2b81040023"),
  { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256", identifier: [...oid("2a864886f70d010101"), 5, 0] },
  { name: "Ed25519", identifier: [] },
];

/** Browsers only read PKCS #8 (RFC 5208), which wraps the older formats of keys. They refuse a key of another kind. */
function importKey(type: string, key: Uint8Array): Promise<CryptoKey> {
  return Promise.any(
    algorithms.map(({ identifier, ...algorithm }) => {
      const pkcs8 = type === "PRIVATE KEY" ? key : der(0x30, [2, 1, 0, ...der(0x30, identifier), ...der(4, [...key])]);
      return crypto.subtle.importKey("pkcs8", new Uint8Array(pkcs8), algorithm, false, ["sign"]);
    }),
  );
}
