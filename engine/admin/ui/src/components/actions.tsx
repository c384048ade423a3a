import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Action } from "../perform.ts";
import { canProceed } from "../despite.ts";
import type { AdviceStep } from "../gen/api.ts";
import { useKeys } from "../keyboard.ts";
import { useLoad } from "../load.ts";
import { plansOf } from "../plan.ts";
import { repairOfPart } from "../retries.ts";
import { AdviceText, useAdvice } from "./advice.tsx";
import { Icon } from "./icon.tsx";

let menuCount = 0;

/** So many actions on a node stay buttons if none of them is advised. */
const MAX_PLAIN_BUTTONS = 2;

/** The action for an advised step. A step with a reason only stands in for a repair, so it has none. */
function actionFor(step: AdviceStep | undefined, actions: Action[]): Action | undefined {
  if (!step || step.reason) return undefined;
  const own = actions.find((a) => a.command === step.command && a.subject?.node === (step.node ?? 0));
  return own ?? (step.recommended ? repairOfPart(step) : undefined);
}

/** Actions as buttons. Of those on a node, the advised one is shown, and the others are under "More". A small bar highlights nothing, so that a page has one highlighted action. */
export function ActionBar({ actions, label = "Actions", small }: { actions: Action[]; label?: string; small?: boolean }): JSX.Element | null {
  const bar = useRef<HTMLDivElement>(null);
  useKeys(actions.length > 0 ? [{ key: ".", label: "Actions", run: () => bar.current?.querySelector("button")?.focus() }] : []);
  const subject = actions.find((a) => a.subject)?.subject;
  const steps = useAdvice(subject);
  if (actions.length === 0 || !steps) return null; // late advice would move the buttons under the pointer
  const best = actionFor(steps.at(-1), actions);
  const offered = actions.filter((a) => !a.isRepair || a === best);
  const plain = offered.filter((a) => !a.isSecondary);
  // Secondary actions do not hide the buttons of unfinished work, such as Pause and Cancel.
  const counted = subject && !subject.hasEnded ? plain : offered;
  const shown = best ? [best] : counted.length > MAX_PLAIN_BUTTONS && actions.some((a) => a.effect) ? [] : plain;
  const others = offered.filter((a) => !shown.includes(a));
  const size = small ? "small" : "";
  return (
    <div class="row" role="group" aria-label={label} ref={bar}>
      <AdviceText steps={steps} />
      {shown.map((a) => <button key={a.label} type="button" class={`${size} ${a === best && !small ? "primary" : a.danger ? "danger" : ""}`} onClick={a.run}>{a.label}</button>)}
      {others.length > 0 ? <More actions={others} size={size} /> : null}
    </div>
  );
}

/** A button that opens a list of actions, the dangerous ones last. The browser closes that with Escape or a click elsewhere, and draws it above all panels. */
export function More({ actions, size }: { actions: Action[]; size: string }): JSX.Element {
  const list = useRef<HTMLDivElement>(null);
  const button = useRef<HTMLButtonElement>(null);
  const [id] = useState(() => `more-${++menuCount}`);
  const positionMenu = (): void => {
    const buttonRect = button.current!.getBoundingClientRect();
    const [width, room] = [Math.min(320, innerWidth - 16), innerHeight - buttonRect.bottom];
    const opensUp = room < 56 * actions.length && buttonRect.top > room;
    Object.assign(list.current!.style, {
      width: `${width}px`,
      left: `${Math.max(8, Math.min(buttonRect.left, innerWidth - width - 16))}px`,
      top: opensUp ? "auto" : `${buttonRect.bottom + 4}px`,
      bottom: opensUp ? `${innerHeight - buttonRect.top + 4}px` : "auto",
      maxHeight: `${(opensUp ? buttonRect.top : room) - 12}px`,
    });
  };
  useEffect(() => {
    const follow = (): void => void (list.current?.matches(":popover-open") && positionMenu());
    addEventListener("scroll", follow, true);
    return () => removeEventListener("scroll", follow, true);
  });
  const choose = (a: Action): void => {
    list.current!.hidePopover();
    button.current!.focus();
    a.run();
  };
  return (
    <>
      <button type="button" class={size} popovertarget={id} onClick={positionMenu} ref={button}>More<Icon name="down" /></button>
      <div id={id} class="more-actions" popover="auto" ref={list}>
        {[...actions.filter((a) => !a.danger), ...actions.filter((a) => a.danger)].map((a) => (
          <button key={a.label} type="button" class={a.danger ? "quiet danger" : "quiet"} onClick={() => choose(a)}>
            <b>{a.label}</b> <span class="muted">{a.effect}</span>
          </button>
        ))}
      </div>
    </>
  );
}

/**
 * The actions that the engine would carry out. There are none until it has answered, since a later button would move the
 * others. If it cannot say, all are offered. With planned false, it is not asked.
 */
export function useOffered(actions: Action[], planned: boolean): Action[] {
  const commands = planned ? actions.flatMap((a) => a.commands ?? []) : [];
  const read = useLoad(commands.length > 0 ? JSON.stringify(commands) : "", async (signal) => {
    const plans = await plansOf(commands, signal);
    return new Set(commands.filter((_, i) => canProceed(plans[i])).map((c) => JSON.stringify(c)));
  }, 5000);
  const possible = read.data;
  if (commands.length === 0 || read.error) return actions;
  if (!possible) return [];
  return actions.filter((a) => !a.commands || a.commands.some((c) => possible.has(JSON.stringify(c))));
}
