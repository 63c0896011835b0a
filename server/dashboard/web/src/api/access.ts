// The page asks what the user may do, so that it offers nothing else. The server decides again for each request.
import { clock } from "../settings";
import { useLoaded } from "../store";
import { json } from "./client";
import { session } from "./session";
import type { Resource } from "./types";

export type Access =
  { verb: string; resource: Resource; subresource?: string; namespace?: string; name?: string } | { verb: string; path: string };

const answers = new Map<string, Promise<boolean>>();
clock.subscribe(() => answers.clear());
session.subscribe(() => answers.clear());

export function may(access: Access): Promise<boolean> {
  const key = JSON.stringify(access);
  if (!answers.has(key)) {
    const spec =
      "path" in access
        ? { nonResourceAttributes: access }
        : { resourceAttributes: { ...access, group: access.resource.group, resource: access.resource.plural } };
    const body = { apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectAccessReview", spec };
    const review = json("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", { body });
    // Without an answer, let the user try.
    answers.set(
      key,
      review.then(
        (r) => r.status.allowed,
        () => true,
      ),
    );
  }
  return answers.get(key)!;
}

/** Returns undefined until the answer is known. */
export const useMay = (access: Access | undefined) => useLoaded(JSON.stringify(access), () => may(access!)).value;
