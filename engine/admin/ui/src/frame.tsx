// What stands around every page: the rail, the bar on top, warnings, toasts and
// questions.
import type { ComponentChildren, JSX } from "preact";
import { signal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";
import { logout, me, roleName } from "./access.ts";
import { now } from "./clock.ts";
import { ClusterHold } from "./cluster/hold.tsx";
import { Dialog, Questions } from "./components/dialog.tsx";
import { Icon, type IconName } from "./components/icon.tsx";
import { toast, Toasts } from "./components/toast.tsx";
import { filterOf, parseTokens, repeatedName, globalSearchOf } from "./filter.ts";
import { age, capital, shortCount } from "./format.ts";
import { boundKeys, useKeys } from "./keyboard.ts";
import { connection, connectionError, health, heardAt, paused, refresh, totals } from "./live.ts";
import { showMarks } from "./marks.ts";
import { go, href, path } from "./router.ts";
import { explain } from "./rpc.ts";
import { currentSection, sections } from "./sections.tsx";
import { theme, type Theme } from "./theme.ts";

const isDrawerOpen = signal(false);
const subject = signal("");
const isHelpOpen = signal(false);

/** The page in its frame. */
export function Frame({ children }: { children: ComponentChildren }): JSX.Element {
  const main = useRef<HTMLElement>(null);
  const search = useRef<HTMLInputElement>(null);
  useKeys([
    { key: "/", label: "Search", run: () => { search.current?.focus(); search.current?.select(); } },
    { key: "?", label: "Show keyboard shortcuts", run: () => { isHelpOpen.value = true; } },
    { key: "r", label: "Refresh", run: refresh },
    { key: "Escape", run: () => { if (!isDrawerOpen.peek()) return false; isDrawerOpen.value = false; return undefined; } },
    ...sections.flatMap((s) => s.pages.map(([to, key, label = s.name]) => ({ key: `g ${key}`, label: `Go to ${label}`, run: () => go(to) }))),
  ]);
  const currentPath = path.value;
  useEffect(() => { isDrawerOpen.value = false; }, [currentPath]);
  const named = subject.value || currentSection()?.name || "Overview";
  useEffect(() => { document.title = `${showMarks(named)} · Heddle`; }, [named]);
  // While the drawer is open the focus is in it; then it goes back to the button.
  const menu = useRef<HTMLButtonElement>(null);
  const open = isDrawerOpen.value;
  const wasOpen = useRef(false);
  useEffect(() => {
    if (open) (document.querySelector<HTMLElement>(".rail nav [aria-current]") ?? document.querySelector<HTMLElement>(".rail nav a"))?.focus();
    else if (wasOpen.current) menu.current?.focus();
    wasOpen.current = open;
  }, [open]);
  // Where the page is wide, the rail is always there and no drawer.
  useEffect(() => {
    const wideScreen = matchMedia("(min-width: 901px)");
    const close = (): void => { if (wideScreen.matches) isDrawerOpen.value = false; };
    wideScreen.addEventListener("change", close);
    return () => wideScreen.removeEventListener("change", close);
  }, []);
  const isReconnecting = connection.value === "reconnecting";
  return (
    <div class="frame">
      <a class="skip" href="#main" inert={open} onClick={(e) => { e.preventDefault(); main.current?.focus(); }}>Skip to content</a>
      <Rail />
      <div class="column" inert={open}>
        <header class="top">
          <button type="button" class="quiet menu-button" aria-label="Menu" aria-expanded={open} ref={menu} onClick={() => { isDrawerOpen.value = !isDrawerOpen.value; }}><Icon name="menu" /></button>
          <Search field={search} />
          <span class="grow" />
          <Liveness />
        </header>
        <Warnings />
        <main ref={main} id="main" tabIndex={-1} class={isReconnecting ? "stale" : ""}>{children}</main>
      </div>
      <Toasts />
      <Questions />
      {isHelpOpen.value ? <Keys /> : null}
    </div>
  );
}

function Rail(): JSX.Element {
  const t = totals.value;
  return (
    <>
      {isDrawerOpen.value ? <div class="scrim" onClick={() => { isDrawerOpen.value = false; }} /> : null}
      <aside class={isDrawerOpen.value ? "rail open" : "rail"} aria-label="Menu">
        <a class="brand" href={href("/")}><Mark />Heddle</a>
        <nav aria-label="Pages">
          <ul>
            {sections.map((s) => {
              const isCurrent = s === currentSection();
              const total = shortCount(s.count && t?.[s.count[0]]);
              if (s.name === "Approvals" && total === "0" && !isCurrent) return null;
              return (
                <li key={s.name}>
                  <a href={href(s.pages[0]![0])} aria-current={isCurrent ? "page" : undefined}>
                    <Icon name={s.icon} />
                    <span class="grow">{s.name}</span>
                    {total === "0" ? null : <span class="count num" title={s.count?.[1]}>{total}</span>}
                  </a>
                </li>
              );
            })}
          </ul>
        </nav>
        <span class="grow" />
        <Foot />
      </aside>
    </>
  );
}

function Foot(): JSX.Element {
  const h = health.value;
  const who = me.value;
  const themes: [Theme, IconName][] = [["system", "system"], ["light", "sun"], ["dark", "moon"]];
  return (
    <footer class="foot">
      {who?.readOnly ? <span class="tag warn">read-only</span> : null}
      <div class="row who">
        <span class="grow clip" title={`${who?.name ?? ""} (${roleName()})`}>{who?.name || "anonymous"} <span class="muted">{roleName()}</span></span>
        {who?.ssoUrl && who.name === "anonymous" ? <a href={href("/login")}>Log in</a> : null}
        {who && who.name && who.name !== "anonymous" && !isLocalCaller(who.name) ? (
          <button type="button" class="quiet small" aria-label="Log out" title="Log out" onClick={() => void logout().catch((e) => toast(explain(e), "error"))}><Icon name="out" /></button>
        ) : null}
      </div>
      {who?.scope ? <div class="muted clip" title={`You see only the work in this scope: ${who.scope}`}>{who.scope}</div> : null}
      {h?.node ? <div class="muted clip" title={`node ${h.node}, version ${h.version ?? ""}`}>{h.node} · {h.version || "unversioned"}</div> : null}
      <div class="themes" role="radiogroup" aria-label="Theme">
        {themes.map(([name, icon]) => (
          <button
            key={name} type="button" role="radio" aria-checked={theme.value === name} aria-label={`${name} theme`} title={`${name} theme`} class="quiet small"
            onClick={() => { theme.value = name; }}
          ><Icon name={icon} /></button>
        ))}
        <span class="grow" />
        <button type="button" class="quiet small" title="Keyboard shortcuts" aria-label="Show keyboard shortcuts" onClick={() => { isHelpOpen.value = true; }}><kbd>?</kbd></button>
      </div>
    </footer>
  );
}

/** Whether the name is that of callers on the engine's own machine, who need no login and so cannot log out. */
function isLocalCaller(name: string): boolean {
  return name === "loopback" || name === "local";
}

function Search({ field }: { field: { current: HTMLInputElement | null } }): JSX.Element {
  const submit = (text: string): void => {
    const problem = globalSearchOf(text) ? undefined : repeatedName(text);
    if (problem) return toast(problem, "error"); // the text stays in the field, to be corrected
    const tokens = parseTokens(text);
    const only = tokens.length === 1 && !repeatedName(text) && typeof filterOf(tokens, [], 0) !== "string" ? tokens[0] : undefined;
    if (only?.name === "id") go(`/jobs/${only.value}`);
    else if (only?.name === "workflow") go(`/workflows/${only.value}`);
    else if (globalSearchOf(text)) go("/find", { q: text.trim() });
    else if (text.trim() !== "") go("/jobs", { q: text.trim() });
    if (field.current) field.current.value = "";
    field.current?.blur();
  };
  return (
    <form class="find" role="search" aria-label="All jobs" onSubmit={(e) => { e.preventDefault(); submit(field.current?.value ?? ""); }}>
      <Icon name="search" />
      <input
        ref={field} type="search" aria-label="Search jobs and workflows" placeholder="Argument, key, name, id or filters" spellcheck={false} autocomplete="off" autocapitalize="off"
        onKeyDown={(e) => { if (e.key === "Escape") e.currentTarget.blur(); }}
      />
      <kbd aria-hidden="true">/</kbd>
    </form>
  );
}

function Liveness(): JSX.Element {
  const c = connection.value;
  const heard = heardAt.value;
  void now.value; // counts the age
  const ms = heard === 0 ? undefined : Date.now() - heard;
  const old = ms !== undefined && ms > 12_000 ? `, ${age(ms)} old` : "";
  const words: Record<typeof c, string> = {
    live: `Live${old}`,
    polling: `Polling${old}`,
    connecting: "Connecting",
    reconnecting: ms === undefined ? "No connection" : `Reconnecting, ${age(ms)} old`,
    refused: "Not allowed",
    paused: ms === undefined ? "Paused" : `Paused, ${age(ms)} old`,
    off: "Not connected",
  };
  return (
    <div class="row liveness">
      <span class={`dot ${c}`} aria-hidden="true" />
      <span class="num words" title={connectionError.value}>{words[c]}</span>
      <button
        type="button" class="quiet small" aria-pressed={paused.value} title={paused.value ? "Resume live data" : "Pause live data"} aria-label={paused.value ? "Resume live data" : "Pause live data"}
        onClick={() => { paused.value = !paused.value; }}
      ><Icon name={paused.value ? "play" : "pause"} /></button>
    </div>
  );
}

function Warnings(): JSX.Element | null {
  const h = health.value;
  const hold = totals.value?.hold;
  void now.value; // counts the age
  const texts: string[] = [];
  if (connection.value === "refused") {
    texts.push(`No live data: ${connectionError.value}.`);
  } else if (connection.value === "reconnecting" && heardAt.value !== 0 && Date.now() - heardAt.value > 3000) {
    texts.push(`No live data: ${connectionError.value || "no answer"}. The data on this page is ${age(Date.now() - heardAt.value)} old.`);
  } else {
    if (h && !h.leader) texts.push("The cluster has no leader: no new jobs start until a majority of the nodes has elected one. Running jobs continue.");
    else if (h && !h.dispatching && !h.trouble) texts.push("The leader is not dispatching jobs right now.");
    if (h?.trouble) texts.push(capital(h.trouble) + (h.trouble.endsWith(".") ? "" : "."));
    if (h?.moved && !hold) texts.push(`${capital(h.moved)}.`);
  }
  if (texts.length === 0 && !hold) return null;
  return (
    <div class="warnings" role="status">
      {hold ? <ClusterHold cause={hold} /> : null}
      {texts.map((t, i) => <p key={i} class="row"><Icon name="warning" /><span class="grow">{t}</span>{i === 0 && connection.value !== "refused" && (h?.trouble || !h?.leader) ? <a href={href("/cluster")}>Cluster</a> : null}</p>)}
    </div>
  );
}

function Keys(): JSX.Element {
  return (
    <Dialog title="Keyboard shortcuts" close={() => { isHelpOpen.value = false; }}>
      <dl class="keys">
        {boundKeys().sort((a, b) => Number(a.key.startsWith("g ")) - Number(b.key.startsWith("g "))).map((k) => (
          <div key={k.key}>
            <dt>{k.key.split(" ").map((p, i) => <kbd key={i}>{keyName(p)}</kbd>)}</dt>
            <dd>{k.label}</dd>
          </div>
        ))}
        {boundKeys().some((k) => k.key === "Enter") ? null : <div><dt><kbd>Enter</kbd></dt><dd>Open</dd></div>}
      </dl>
      <form method="dialog" class="row actions" onSubmit={(e) => { e.preventDefault(); isHelpOpen.value = false; }}>
        <button type="submit" class="primary" autoFocus>Close</button>
      </form>
    </Dialog>
  );
}

function keyName(k: string): string {
  return { ArrowLeft: "←", ArrowRight: "→", ArrowUp: "↑", ArrowDown: "↓", Escape: "Esc", " ": "Space" }[k] ?? k;
}

function Mark(): JSX.Element {
  return (
    <svg class="mark" viewBox="0 0 32 32" aria-hidden="true">
      <rect width="32" height="32" rx="7" />
      <path d="M9 7v18M23 7v18M9 16h14" />
    </svg>
  );
}

/** Names the tab after what the page is about, as long as it is: many tabs are told apart by that. */
export function useSubject(name: string | undefined): void {
  useEffect(() => {
    subject.value = name ?? "";
    return () => { subject.value = ""; };
  }, [name]);
}

/** Copies the address or an id, and says so. */
export function useCopy(text: string): () => void {
  const copy = (): void => {
    // Over plain HTTP there is no clipboard: what was to be copied can at least be marked.
    const board = navigator.clipboard as Clipboard | undefined;
    const failed = (): void => toast(`The browser did not allow this page to copy ${text}`, "error");
    if (board) void board.writeText(text).then(() => toast(`Copied ${text}`), failed);
    else failed();
  };
  useKeys([{ key: "c", label: "Copy the id", run: copy }]);
  return copy;
}
