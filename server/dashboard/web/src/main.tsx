import { render } from "preact";
import { finishSignIn } from "./api/oidc";
import { App } from "./app";
import { language } from "./text";

document.documentElement.lang = language;
finishSignIn().then(() => render(<App />, document.body));
