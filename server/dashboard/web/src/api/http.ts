import { Store } from "../store";
import { t } from "../text";

/** A failed request. Its code is the HTTP status, 0 if there was no response. */
export class ApiError extends Error {
  constructor(
    public code: number,
    message: string,
  ) {
    super(message);
  }
}

export const codeOf = (error: unknown) => (error instanceof ApiError ? error.code : undefined);

/** What the server says while another half of the cluster has superseded its own, "" otherwise. */
export const superseded = new Store("");

export interface Options {
  method?: string;
  body?: unknown;
  contentType?: string;
  accept?: string;
  signal?: AbortSignal;
}

/** Sends a request to the server, and throws an ApiError unless it succeeds. */
export async function send(path: string, token: string | undefined, o: Options = {}): Promise<Response> {
  const headers = new Headers({ Accept: o.accept ?? "application/json" });
  if (token) headers.set("Authorization", `Bearer ${token}`);
  if (o.body !== undefined) headers.set("Content-Type", o.contentType ?? "application/json");
  const response = await fetch(path, {
    method: o.method ?? (o.body === undefined ? "GET" : "POST"),
    body: JSON.stringify(o.body),
    headers,
    signal: o.signal,
    cache: "no-store",
    redirect: "error", // the token must not follow anybody elsewhere
  }).catch(() => {
    throw new ApiError(0, t.errors.unreachable);
  });
  if (response.ok) {
    superseded.set(response.headers.get("Skiff-Superseded") ?? "");
    return response;
  }
  const text = await response.text();
  let message = text.slice(0, 500) || `HTTP ${response.status}`;
  try {
    message = String(JSON.parse(text).message ?? message);
  } catch {
    // It is not a Status.
  }
  throw new ApiError(response.status, message);
}

/** Yields the complete lines of a response as they arrive. Lines are cut off after maxLine characters. */
export async function* lines(response: Response, maxLine = Infinity): AsyncGenerator<string[]> {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const parts = (rest + chunk.value).split("\n").map((line) => line.slice(0, maxLine));
    rest = parts.pop()!;
    yield parts;
  }
  if (rest) yield [rest];
}

export function base64url(data: string | ArrayBuffer | Uint8Array): string {
  const bytes = typeof data === "string" ? new TextEncoder().encode(data) : new Uint8Array(data);
  return btoa(String.fromCharCode(...bytes))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");
}

export const fromBase64 = (text: string) =>
  Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (c) => c.charCodeAt(0));
