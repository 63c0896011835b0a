import { render } from "preact";
import { followLink } from "./api/link";
import { finishSignIn } from "./api/oidc";
import { App } from "./app";
import { language } from "./text";

document.documentElement.lang = language;
addEventListener("hashchange", followLink);
finishSignIn()
  .then(followLink)
  .then(() => render(<App />, document.body));
