// Leaves a person out of a run, as heddle leave-out does.
import { perform } from "../perform.ts";
import { confirm } from "../components/dialog.tsx";
import { toast } from "../components/toast.tsx";
import { call, explain } from "../rpc.ts";
import { readAccount, type Account, type JobCache } from "./account.ts";
import { findPerson, listMailNames, stillToCome, stopMails, type Found, type Mail } from "./leaving.ts";
import { identity, isAddress, leaveOutKey } from "./people.ts";

/** Asks, and then leaves out of all of a run whoever has this address or id. */
export async function leaveOut(workflowId: string, details: JobCache, typed: string): Promise<void> {
  const who = identity(typed);
  const key = leaveOutKey(who);
  if (!key) return toast(`The admin page cannot exclude an address with this domain. Use: heddle leave-out ${workflowId} ADDRESS`, "error");
  const find = async (): Promise<Found & { account: Account }> => {
    const account = await readAccount(workflowId, details);
    if (account.unreadable) throw new Error(`The admin page cannot read all rows of this run. Use: heddle leave-out ${workflowId} ADDRESS`);
    return { account, ...await findPerson(account, who, async (node) => (await call("JobService/Get", { id: `${workflowId}/${node}` })).job?.argsJson) };
  };
  const found = await find().catch((e: unknown) => toast(explain(e), "error")); // the account on the screen may be old
  if (!found) return;
  const [stopped, sent] = [found.mails.filter(({ fate }) => fate === "stopped"), found.mails.filter(({ fate }) => fate === "sent")];
  const toCome = stillToCome(found.account);
  const answer = await confirm({
    title: `Leave ${typed} out of this run?`,
    text: (
      <div class="stack tight">
        <ul class="notes" aria-label="What would happen">
          {stopped.length > 0 ? <li>This stops <b>{listMailNames(stopped)}</b>.</li> : null}
          {toCome.length > 0 ? <li>It stops the rows with this {isAddress(who) ? "address" : "id"} that <b>{toCome.join(", ")}</b> will add later.</li> : null}
          {stopped.length + toCome.length + found.problems.size === 0 ? <li>No emails to this person are pending. This only stops retries, and rows that are added later.</li> : null}
          {sent.length > 0 ? <li>Already sent: {listMailNames(sent)}.</li> : null}
          {[...found.problems, ...found.warnings].map((text) => <li key={text} class="warn-text">{text}</li>)}
        </ul>
        <p>Invoices and receipts are stopped like any other email, and you cannot revert this. Other runs are not affected, so also add the address to your <code>except</code> file.</p>
      </div>
    ),
    action: "Leave out",
    danger: true,
    note: true,
  });
  if (!answer) return;
  const { note } = answer;
  const stop = (mails: readonly Mail[]): Promise<string[]> => stopMails(mails, (nodes) => call("WorkflowService/LeaveOut", { workflowId, nodes, note }));
  await perform(async () => {
    // The run first remembers the person, so a row that is added meanwhile is left out by the engine or found below.
    await call("WorkflowService/LeaveOut", { workflowId, keys: [key], note });
    const problems = await stop(found.mails);
    const now = await find();
    const done = new Set(found.mails.map((mail) => mail.node));
    return [...problems, ...await stop(now.mails.filter((mail) => !done.has(mail.node))), ...now.problems];
  }, (problems) => (problems.length > 0 ? { warning: `The exclusion of ${typed} is saved for this run. ${problems.join(" ")}` } : `${typed} is left out`));
}
