// The login form and the logout.

import { attempt, reason } from "./action.js";
import { download, needsLogin, request, send, setToken, shareLogin, token } from "./api.js";
import { byId, onSubmit, typedById } from "./dom.js";

export const awaitsLogin = () => !byId("login").hidden;

/** @param {boolean} isShown */
function showForm(isShown) {
  byId("login").hidden = !isShown;
  byId("logout").hidden = !token();
  for (const id of ["main", "views", "state", "skip", "search-button"]) byId(id).hidden = isShown;
}

/** Shows the form. After a login that has ended, the page loads anew, so that the next user finds nothing of the last. */
export function askForLogin() {
  const wasLoggedIn = Boolean(token());
  setToken("");
  if (wasLoggedIn) return location.reload();
  showForm(true);
  byId("user").focus();
}

/** @param {Record<string, string>} fields */
async function logIn({ user, password }) {
  const credentials = btoa(String.fromCodePoint(...new TextEncoder().encode(`${user}:${password}`)));
  byId("login-failure").textContent = "";
  try {
    const answer = await request(["login"], {}, { method: "POST", headers: { Authorization: `Basic ${credentials}` } });
    /** @type {Api.Login} */
    const login = await answer.json();
    setToken(login.token ?? "");
    typedById("credentials", HTMLFormElement).reset();
    showForm(false);
  } catch (error) {
    byId("login-failure").textContent = needsLogin(error) ? "The user or the password is wrong." : reason(error);
  }
}

/** Begins with the login of another tab, if there is one. A wall display has no part in that. */
export function resumeLogin() {
  shareLogin();
  showForm(false);
}

onSubmit("credentials", logIn);
// The tab forgets its token even if the gateway cannot be reached.
byId("logout").onclick = () => attempt(() => send("POST", ["logout"]).finally(askForLogin));
for (const link of document.querySelectorAll("footer a")) {
  link.addEventListener("click", event => {
    if (token() === null) return;
    event.preventDefault();
    attempt(() => download(link.getAttribute("href") ?? "", link.id));
  });
}
