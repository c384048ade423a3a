import assert from "node:assert/strict";
import { test } from "node:test";
import type { State } from "../gen/api.ts";
import { RpcError } from "../rpc.ts";
import { JobCache, type Account, type Letter, type Line } from "./account.ts";
import { findPerson, searchRows, stopMails, type Mail } from "./leaving.ts";

function row(letter: string, node: number, cells: [id: string, email: string, boss?: string], state: State = "STATE_BLOCKED"): Line {
  const list = { letter: { name: letter } as Letter, path: letter, kind: "smtp", columns: ["id", "email", "boss"], template: { args: { to: "${row.email}" } } };
  return { list, row: { n: node, id: cells[0], cells: cells as string[] }, status: "open", note: "", doubt: "", job: { node, state } };
}

const lines = [
  row("offer", 1, ["7", "bob@example.com"], "STATE_SUCCEEDED"), row("offer", 2, ["8", "ann@example.com", "bob@example.com"]),
  row("remind", 3, ["7", "bob@example.com"]), row("invoice", 4, ["A1", "Bob@example.com"]),
];
const account: Account = { letters: [], lines, singles: [], unread: [], adding: [], series: [], isRowOfSeries: false, last: 9, isWhole: true };

async function find(who: string, more: Partial<Account> = {}): Promise<{ mails: string[]; problems: string[] }> {
  const found = await findPerson({ ...account, ...more }, who, () => Promise.resolve('{"to":"bob@example.com"}'));
  return { mails: found.mails.map((mail) => `${mail.name} ${mail.fate}`), problems: [...found.problems] };
}

test("a whole address finds the rows that go to it, and no similar ones", () => {
  const nodes = (text: string): unknown => [searchRows(lines, text).found.map((line) => line.job?.node), searchRows(lines, text).isPerson];
  assert.deepEqual(nodes("BOB@example.com"), [[1, 3, 4], true]);
  assert.deepEqual(nodes("bob@example.co"), [[], true]);
  assert.deepEqual(nodes("7"), [[1, 3], true]);
  assert.deepEqual(nodes("bob"), [[1, 2, 3, 4], false]);
});

test("an address stops all its mails, and an id says which ones it does not", async () => {
  const singles = [{ node: 9, name: "thanks" }];
  assert.deepEqual(await find("bob@example.com", { singles }), { mails: ["offer sent", "remind stopped", "invoice stopped", "thanks stopped"], problems: [] });
  assert.deepEqual(await find("7", { singles, unread: ["later"], adding: ["large"] }), {
    mails: ["offer sent", "remind stopped"],
    problems: ["This is a row ID, so invoice, thanks, later, large may still email bob@example.com. To prevent that, leave that address out too."],
  });
  assert.deepEqual(await find("8"), { mails: ["offer stopped"], problems: [] });
});

test("a near miss matches nobody, and says so", async () => {
  assert.deepEqual(await find("bob@example.co"), { mails: [], problems: ["No row or email goes to exactly this address. Check its spelling."] });
  assert.match((await find("cy@example.com", { adding: ["large"] })).problems[0]!, /this address so far/);
});

test("a refused mail keeps no other in, and one that has gone meanwhile is named", async () => {
  const mails: Mail[] = [
    { node: 1, name: "receipt", isSingle: true, fate: "stopped" }, { node: 2, name: "welcome", isSingle: true, fate: "sent" },
    { node: 3, name: "offer", isSingle: false, fate: "sent" }, { node: 4, name: "remind", isSingle: false, fate: "stopped" },
    { node: 5, name: "thanks", isSingle: true, fate: "stopped" },
  ];
  const calls: number[][] = [];
  const problems = await stopMails(mails, (nodes) => {
    calls.push(nodes);
    if (nodes[0]! < 3) return Promise.reject(new RpcError("invalid_argument", "a call of a flow"));
    return Promise.resolve(nodes[0] === 3 ? { succeeded: nodes } : { running: nodes });
  });
  assert.deepEqual(calls, [[3, 4], [1], [2], [5]]);
  assert.deepEqual(problems, [
    "receipt still goes to them, since a flow has started it. To stop it, cancel that job.", "Sent in the meantime: remind.", "1 email already being sent may still arrive.",
  ]);
  await assert.rejects(stopMails(mails.slice(0, 1), () => Promise.reject(new RpcError("offline", "no answer"))));
});

test("a job is read again only when it has changed", async () => {
  const details = new JobCache();
  let reads = 0;
  const counts: number[] = [];
  for (const job of [{ attempt: 1 }, { attempt: 1 }, { attempt: 2 }, { attempt: 2, state: "STATE_FAILED" as const }, { attempt: 2, state: "STATE_FAILED" as const }]) {
    counts.push((await details.of({ node: 1, ...job }, () => Promise.resolve({ attempt: ++reads }))).attempt!);
  }
  assert.deepEqual(counts, [1, 1, 2, 3, 3]);
});
