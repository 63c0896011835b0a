import { useLoaded } from "../store";
import { codeOf, type Options, send } from "./http";
import { checkSession, currentToken } from "./session";

/** Sends a request as the user. */
export async function request(path: string, options?: Options): Promise<Response> {
  const token = await currentToken();
  try {
    return await send(path, token, options);
  } catch (error) {
    if (codeOf(error) === 401) await checkSession(token);
    throw error;
  }
}

export const json = async <T = any>(path: string, options?: Options): Promise<T> => (await request(path, options)).json();

export const patch = (path: string, body: unknown, type = "merge-patch") =>
  json(path, { method: "PATCH", body, contentType: `application/${type}+json` });

/** Reads what cannot be watched, every period (ms). */
export const usePolled = <T = any>(path: string | undefined, period = 15_000) => useLoaded(path, () => json<T>(path!), period);
