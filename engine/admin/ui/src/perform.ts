// What all actions have in common: the question with the engine's plan, the request, and the toast with its outcome.
import { confirm, type Answer, type Options, type Question } from "./components/dialog.tsx";
import { toast } from "./components/toast.tsx";
import { capital } from "./format.ts";
import type { PlannedCommand, RetryResponse } from "./gen/api.ts";
import { refresh } from "./live.ts";
import { planOf } from "./plan.ts";
import { explain, RpcError } from "./rpc.ts";

export interface Action {
  label: string;
  /** Removes or stops something. */
  danger?: boolean;
  /** Asks first if need be, does it and tells the outcome. */
  run: () => void;
  /** What it would send. Where the engine is asked first, the action is offered only if one of these would be carried out. */
  commands?: PlannedCommand[];
  /** The command that does the same in a terminal. The engine's advice names it by that. */
  command?: string;
  /** What it does, in a few words below its label under "More". Only the actions on a node have one. */
  effect?: string;
  /** Set for the actions on a node. The one that the engine advises stands out. */
  subject?: AdviceSubject;
  /** It is always under "More", even if it is the only action. */
  isSecondary?: boolean;
  /** Set for the recommended repair, which is offered only if the engine advises it. */
  isRepair?: boolean;
}

/** A node for which the engine is asked for advice. */
export interface AdviceSubject {
  workflowId: string;
  node: number;
  /** The engine is asked again when this changes. */
  situation: string;
  hasEnded: boolean;
}

/** Says that something was accepted, but has not had its full effect. It stays until it is closed. */
export interface Warning {
  warning: string;
}

/** The outcome of a retry or rerun. started is the text for one whose jobs can start. */
export function repairOutcome({ duplicate, paused }: Pick<RetryResponse, "duplicate" | "paused">, started: string): string | Warning {
  if (duplicate) return `${started}. The engine had already received this request, and carried it out only once.`;
  return paused ? { warning: "The work was reset, but its run is paused. Nothing starts until you resume it." } : started;
}

/** Shows an outcome in a toast. */
export function report(outcome: string | Warning, link?: { href: string; text: string }): void {
  if (typeof outcome === "string") toast(outcome, "done", link);
  else toast(outcome.warning, "error");
}

/** Runs an action and shows its outcome in a toast. done returns the text for success, and link a link to more. */
export async function perform<T>(what: () => Promise<T>, done: (t: T) => string | Warning, link?: (t: T) => { href: string; text: string }): Promise<boolean> {
  try {
    const t = await what();
    report(done(t), link?.(t));
    return true;
  } catch (e) {
    toast(explain(e), "error");
    return false;
  } finally {
    refresh(); // a refusal often means that the page is out of date
  }
}

/** Asks before new arguments give an email an address that the engine warns of. It resolves to whether to continue. */
export async function confirmRecipients(command: PlannedCommand): Promise<boolean> {
  const { recipientWarnings = [] } = await planOf(command);
  if (recipientWarnings.length === 0) return true;
  const text = recipientWarnings.map((warning) => `${capital(warning)}.`).join(" ");
  return await confirm({ title: "Send it anyway?", text, action: "Send", danger: true }) !== undefined;
}

/** Asks, and then performs. If the engine wants further names in despite, which a plan can miss, it asks again with those. */
export async function confirmAndPerform<T>(question: Question, what: (a: Answer) => Promise<T>, done: (t: T) => string | Warning): Promise<void> {
  const answer = await confirm(question);
  if (!answer) return;
  const sent = what(answer);
  const error = await sent.then(() => undefined, (e: unknown) => e);
  if (error instanceof RpcError && error.despite.length > 0) {
    await confirmAndPerform({ ...question, despite: [...answer.despite, ...error.despite], refused: { answer, reason: error.message } }, what, done);
  } else {
    await perform(() => sent, done);
  }
}

/** An action that asks first. With command, which gives what would be sent, the question shows the engine's plan. */
export function actionWithQuestion(naming: Pick<Action, "label" | "command" | "effect">, q: Question, does: (a: Answer) => Promise<string | Warning>, command?: (options: Options, despite: string[]) => PlannedCommand): Action {
  const question: Question = command ? { ...q, plan: (options, signal, despite) => planOf(command(options, despite), signal, Boolean(q.repairs)) } : q;
  return {
    ...naming,
    ...(q.danger ? { danger: true } : {}),
    ...(command ? { commands: [command({}, [])] } : {}),
    run: () => void confirmAndPerform(question, does, (text) => text),
  };
}

/** How commands name a node: by number; the workflow by its id alone. */
export function nodeAddress(t: { workflowId: string; node: number }): { workflowId: string; node?: number } {
  return t.node === 0 ? { workflowId: t.workflowId } : { workflowId: t.workflowId, node: t.node };
}
