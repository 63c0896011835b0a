import { route } from "../route";
import { send } from "./http";
import { signIn, signInNotice } from "./session";

/** Signs in if the address is a link of skiff dashboard. */
export async function followLink() {
  const [section, code] = route.value;
  if (section !== "link") return;
  location.replace("#/");
  route.set([""]);
  try {
    const { token } = await (await send("/ui/link", undefined, { body: { code } })).json();
    await signIn({ token }, true);
  } catch (error) {
    signInNotice.set((error as Error).message);
  }
}
