// A session is a token that the page sends itself. Without cookies, no other page can make the browser send it.
import { clock, namespace, now } from "../settings";
import { Store } from "../store";
import { t } from "../text";
import { ApiError, codeOf, fromBase64, send } from "./http";

export interface Credentials {
  token: string;
  /** Renews an ID token. */
  refresh?: { issuer: string; refreshToken: string };
  /** Where the user is likely to have rights. */
  namespace?: string;
}

interface Session extends Credentials {
  user: string;
  /** Whether it outlives the tab. */
  keep: boolean;
}

const key = "session";
const stored = (): Session | undefined =>
  JSON.parse(sessionStorage.getItem(key) ?? localStorage.getItem(key) ?? "null") ?? undefined;

export const session = new Store(stored());
/** Why the user has to sign in again, "" if there is nothing to say. */
export const signInNotice = new Store("");

function save(s: Session | undefined) {
  sessionStorage.removeItem(key);
  if (session.value?.keep) localStorage.removeItem(key);
  if (s) (s.keep ? localStorage : sessionStorage).setItem(key, JSON.stringify(s));
  session.set(s);
}

// Other tabs share a session that is kept: they renew it, and sign out of it.
addEventListener("storage", (event) => event.key === key && !sessionStorage.getItem(key) && session.set(stored()));

/** Returns what a JWT or the proof of a certificate claims, without verifying it. */
export function claimsOf(token: string): { exp?: number; nonce?: string } {
  try {
    return JSON.parse(new TextDecoder().decode(fromBase64(token.split(".")[1]))) ?? {};
  } catch {
    return {};
  }
}

async function whoIs(token: string): Promise<string> {
  const body = { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" };
  const review = await (await send("/apis/authentication.k8s.io/v1/selfsubjectreviews", token, { body })).json();
  return review.status.userInfo.username;
}

export async function signIn(credentials: Credentials, keep: boolean) {
  if (!/^[!-~]+$/.test(credentials.token)) throw new Error(t.signIn.notAToken);
  const user = await whoIs(credentials.token).catch((error) => {
    throw codeOf(error) === 401 ? new Error(t.signIn.refused) : error;
  });
  // Drafts wait for their author to return.
  if ((sessionStorage.getItem("user") ?? user) !== user) forgetUser();
  sessionStorage.setItem("user", user);
  signInNotice.set("");
  save({ namespace: user.match(/^system:serviceaccount:([^:]+):/)?.[1], ...credentials, user, keep });
}

function forgetUser() {
  namespace.set("");
  sessionStorage.clear();
}

export function signOut() {
  forgetUser();
  save(undefined);
}

function end() {
  signInNotice.set(t.signIn.ended);
  save(undefined);
}

/** Ends the session if the server refuses its token. An aggregated API server could answer 401 to any request. */
export async function checkSession(token: string) {
  await whoIs(token).catch((error) => codeOf(error) === 401 && session.value?.token === token && end());
}

const millisecondsLeft = (s: Session) => (claimsOf(s.token).exp ?? Infinity) * 1000 - now();
const needsRenewal = (s: Session | undefined) => s?.refresh && millisecondsLeft(s) < 20_000;

/** Tabs take turns, because an issuer may accept a refresh token only once. */
const renew = () =>
  navigator.locks.request(key, async () => {
    const s = stored();
    if (!s || !needsRenewal(s)) return session.set(s);
    try {
      const got = await (await send("/ui/oidc", undefined, { body: s.refresh })).json();
      const refresh = { ...s.refresh!, refreshToken: got.refresh_token ?? s.refresh!.refreshToken };
      if (session.value) save({ ...s, token: got.id_token, refresh });
    } catch (error) {
      if (codeOf(error) !== 400) throw error; // the issuer may be back soon
      if (session.value) save({ ...s, refresh: undefined });
    }
  });

/** Returns the token for a request. */
export async function currentToken(): Promise<string> {
  if (needsRenewal(session.value)) await renew();
  if (session.value && millisecondsLeft(session.value) <= 0) end();
  if (!session.value) throw new ApiError(401, t.signIn.ended);
  return session.value.token;
}

// Open watches, logs and shells would outlive the token.
clock.subscribe(() => session.value && currentToken().catch(() => {}));
