import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { globalSearchOf, parseTokens, repeatedName, tokenHelp, tokenNames, withToken, writeTokens, type Token } from "../filter.ts";
import { go, param } from "../router.ts";
import { Icon } from "./icon.tsx";
import { toast } from "./toast.tsx";

/** A line for tokens, with the tokens in force as chips that can be taken away. While the list has no filter, text without a filter name is searched for everywhere. */
export function TokenSearch({ value, set }: { value: string; set: (text: string) => void }): JSX.Element {
  const tokens = parseTokens(value);
  const [text, setText] = useState("");
  const [offering, setOffering] = useState(false);
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => setText(""), [value]);
  const word = text.split(/\s+/).at(-1) ?? "";
  const offers = word.includes(":") ? [] : tokenNames.filter((n) => n.startsWith(word.toLowerCase()));
  const add = (): void => {
    const [added, asked] = [parseTokens(text), globalSearchOf(text)];
    const hasId = added.some((t) => t.name === "workflow" || t.name === "id");
    const isFiltered = tokens.length > 0 || param("state") !== "";
    if (asked && !asked.as && !hasId && !isFiltered) return go("/find", { q: text.trim() });
    const problem = repeatedName(text);
    if (problem) {
      toast(problem, "error"); // the text stays in the field, to be corrected
      return;
    }
    setOffering(false); // the offers would cover the result
    if (added.length > 0) set(writeTokens(added.reduce(withToken, tokens)));
  };
  return (
    <form class="search" role="search" aria-label="Filter" onSubmit={(e) => { e.preventDefault(); add(); }}
      onFocusIn={() => setOffering(true)} onFocusOut={(e) => { if (!(e.relatedTarget instanceof Node && e.currentTarget.contains(e.relatedTarget))) setOffering(false); }}>
      <div class="line">
        <Icon name="filter" />
        <Chips tokens={tokens} remove={(t) => { set(writeTokens(tokens.filter((o) => o !== t))); field.current?.focus(); }} />
        <input
          ref={field} type="text" aria-label="Filters" placeholder={tokens.length > 0 ? "Add a filter" : "kind:mail.send queue:bulk error:timeout"} value={text} spellcheck={false} autocomplete="off" autocapitalize="off"
          onInput={(e) => { setText(e.currentTarget.value); setOffering(true); }} onClick={() => setOffering(true)}
          onKeyDown={(e) => {
            if (e.key === "Backspace" && text === "" && tokens.length > 0) set(writeTokens(tokens.slice(0, -1)));
            else if (e.key === "Escape") e.currentTarget.blur();
          }}
        />
        {text ? <button type="submit" class="small">Filter</button> : null}
      </div>
      {offering && offers.length > 0 ? (
        <div class="offers">
          {offers.map((n) => (
            <button key={n} type="button" class="quiet" onClick={() => { setText(text.slice(0, text.length - word.length) + n + ":"); field.current?.focus(); }}>
              <code>{n}:</code><span class="muted">{tokenHelp[n]}</span>
            </button>
          ))}
        </div>
      ) : null}
    </form>
  );
}

/** Tokens, each with a cross. */
export function Chips({ tokens, remove }: { tokens: Token[]; remove: (t: Token) => void }): JSX.Element {
  return (
    <>
      {tokens.map((t) => (
        <span key={t.name} class="chip">
          <span class="muted">{t.name}:</span><span class="clip">{t.value}</span>
          <button type="button" class="quiet" aria-label={`Remove ${t.name}: ${t.value}`} onClick={() => remove(t)}><Icon name="close" /></button>
        </span>
      ))}
    </>
  );
}
