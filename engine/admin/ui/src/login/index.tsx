import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { login, me } from "../access.ts";
import { Notice, errorSentence } from "../components/notice.tsx";
import { go, path } from "../router.ts";
import { base, RpcError } from "../rpc.ts";

/** Leaves for the provider of single sign-on, from where the browser returns to this page. */
function signOn(url: string): void {
  const next = path.peek() === "/login" ? "" : location.pathname.slice(base.length) + location.search + location.hash;
  location.assign(`${url}?next=${encodeURIComponent(next)}`);
}

/** Offers single sign-on, or asks for a token; what was asked for is shown after that. */
export function Page(): JSX.Element {
  const [token, setToken] = useState("");
  const [error, setError] = useState("");
  const [busy, setBusy] = useState(false);
  // A page that asks for a login later than at its start is given no focus by the browser.
  const field = useRef<HTMLInputElement>(null);
  const ssoButton = useRef<HTMLButtonElement>(null);
  useEffect(() => (ssoButton.current ?? field.current)?.focus(), []);
  const submit = async (): Promise<void> => {
    setBusy(true);
    setError("");
    try {
      await login(token.trim());
      if (path.peek() === "/login") go("/", {}, { replace: true });
    } catch (e) {
      setError(errorSentence(e instanceof RpcError ? e : new RpcError("unknown", String(e))));
    }
    setBusy(false);
  };
  const isLoggedIn = me.value && !me.value.loginRequired;
  const { ssoUrl, ssoOnly } = me.value ?? {};
  return (
    <main class="login">
      <form class="panel stack" aria-labelledby="login-title" onSubmit={(e) => { e.preventDefault(); void submit(); }}>
        <div class="row">
          <svg class="mark" viewBox="0 0 32 32" aria-hidden="true"><rect width="32" height="32" rx="7" /><path d="M9 7v18M23 7v18M9 16h14" /></svg>
          <h1 id="login-title">Heddle</h1>
        </div>
        {isLoggedIn ? <p>You are logged in as {me.value?.name || "anonymous"}.{ssoUrl ? "" : " To switch, enter another token."}</p> : null}
        {isLoggedIn || ssoUrl ? null : <p class="muted">This engine requires a token. Ask your Heddle administrator for one; <code>heddle token create</code> creates it.</p>}
        {ssoUrl ? <button type="button" class="primary" ref={ssoButton} onClick={() => signOn(ssoUrl)}>Log in with single sign-on</button> : null}
        {ssoOnly ? null : (
          <label class="field">{ssoUrl ? "Or with a token" : "Token"}
            <input type="password" value={token} onInput={(e) => setToken(e.currentTarget.value)} autocomplete="current-password" ref={field} required />
          </label>
        )}
        {error ? <Notice kind="error">{error}</Notice> : null}
        <div class="row">
          {ssoOnly ? null : <button type="submit" class={ssoUrl ? "" : "primary"} disabled={busy || token.trim() === ""}>{busy ? "Logging in…" : "Log in"}</button>}
          {isLoggedIn ? <button type="button" onClick={() => go("/")}>Back</button> : null}
        </div>
      </form>
    </main>
  );
}
