// OpenID Connect's authorization code flow with PKCE (RFC 7636). The server relays the requests to the issuer.
import { route } from "../route";
import { t } from "../text";
import { base64url, send } from "./http";
import { claimsOf, signIn, signInNotice } from "./session";

const key = "sign-in";
const redirectURI = `${location.origin}/ui/`;
const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));
const relay = async (body: object) => (await send("/ui/oidc", undefined, { body })).json();

/** Leaves the page for that of the issuer. */
export async function startSignIn(issuer: string, keep: boolean) {
  const { endpoint, clientID, scopes } = await relay({ issuer });
  const attempt = { issuer, keep, state: random(), nonce: random(), verifier: random(), hash: location.hash };
  const optional = ["email", "profile", "groups", ...(keep ? ["offline_access"] : [])];
  const url = new URL(endpoint);
  for (const [name, value] of Object.entries({
    response_type: "code",
    client_id: clientID,
    redirect_uri: redirectURI,
    scope: ["openid", ...optional.filter((s) => (scopes ?? ["email", "profile"]).includes(s))].join(" "),
    state: attempt.state,
    nonce: attempt.nonce,
    code_challenge: base64url(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(attempt.verifier))),
    code_challenge_method: "S256",
  })) {
    url.searchParams.set(name, value);
  }
  sessionStorage.setItem(key, JSON.stringify(attempt));
  location.assign(url);
}

/** Signs in if the issuer has just sent the user back. */
export async function finishSignIn() {
  const answer = new URLSearchParams(location.search);
  if (!answer.has("state")) return;
  const attempt = JSON.parse(sessionStorage.getItem(key) ?? "{}");
  sessionStorage.removeItem(key);
  history.replaceState(null, "", redirectURI);
  route.set([""]);
  try {
    const { issuer, verifier } = attempt;
    // Otherwise, a link could sign the user in as somebody else, or pass one issuer's code to another (RFC 9207).
    if (answer.get("state") !== attempt.state || (answer.get("iss") ?? issuer) !== issuer)
      throw new Error(t.signIn.notStartedHere);
    if (!answer.get("code"))
      throw new Error(t.signIn.issuerRefused(answer.get("error_description") ?? answer.get("error") ?? ""));
    const got = await relay({ issuer, verifier, redirectURI, code: answer.get("code") });
    if (claimsOf(got.id_token).nonce !== attempt.nonce) throw new Error(t.signIn.notStartedHere);
    await signIn(
      { token: got.id_token, refresh: got.refresh_token && { issuer, refreshToken: got.refresh_token } },
      attempt.keep,
    );
    if (attempt.hash) location.replace(attempt.hash);
  } catch (error) {
    signInNotice.set((error as Error).message);
  }
}
