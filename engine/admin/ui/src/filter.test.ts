import { deepEqual, doesNotThrow, equal, match } from "node:assert/strict";
import { test } from "node:test";
import shared from "../../../../cmd/internal/cli/search/testdata/cases.json" with { type: "json" };
import { filterOf, runSearchOf, parseTokens, readSpan, readTime, repeatedName, globalSearchOf, statesOf, token, tokensOf, writeTokens } from "./filter.ts";

const id = "0199a0b0-0000-7000-8000-000000000001";

test("tokens are read and written back", () => {
  const tokens = parseTokens(`error:"no \\"such\\" user" ${id} ${id}/7 Kind:App:mail`);
  deepEqual(tokens, [
    { name: "error", value: 'no "such" user' },
    { name: "workflow", value: id },
    { name: "id", value: `${id}/7` },
    { name: "kind", value: "App:mail" },
  ]);
  deepEqual(parseTokens(writeTokens(tokens)), tokens);
});

test("a quotation that is not closed goes to the end", () => {
  deepEqual(parseTokens('queue:q error:"no such user'), [{ name: "queue", value: "q" }, { name: "error", value: "no such user" }]);
});

test("an address with a name twice still opens: the last counts, and is the one that is shown", () => {
  deepEqual(parseTokens("kind:a queue:q b"), [{ name: "queue", value: "q" }, { name: "kind", value: "b" }]);
});

test("names with spaces, quotes and brackets make one token of a link", () => {
  for (const name of ['<img src=x> "a\\b" & c', "two words", "plain"]) deepEqual(parseTokens(token("kind", name)), [{ name: "kind", value: name }]);
});

test("a filter holds what the tokens say, and the tokens what the filter holds", () => {
  const filter = {
    kind: "k", queue: "bulk", name: "n", error: "e f", tag: "t", unique: "u", errorGroup: "x … y", workflowId: id, batch: 3, id: `${id}/7`,
    from: "2026-11-20T10:00:00.000Z", to: "2026-11-21T10:00:00.000Z", endedTo: "2026-11-22T10:00:00.000Z",
    at: "look up", waitingFor: "WAITING_FOR_FAILING_JOB" as const, standingTo: "2026-11-19T10:00:00.000Z", undoing: false, mailboxFilling: true, cutOff: true, openAt: "2026-11-18T10:00:00.000Z",
  };
  deepEqual(filterOf(parseTokens(writeTokens(tokensOf(filter))), ["STATE_FAILED"], 0), { states: ["STATE_FAILED"], ...filter });
});

test("a token narrows the list or is an error that says what to write", () => {
  const errors: Record<string, RegExp> = {
    'kind:""': /^kind: is empty; write kind:mail.send$/,
    "kind:": /^kind: is empty/,
    "queue: bulk": /^queue: is empty/,
    'error:" "': /^error: is empty/,
    '""': /^kind: is empty/,
    "id:7": /^id: 7 is not a job ID/,
    "workflow:x": /^workflow: x is not a workflow ID$/,
    "batch:3": /together with workflow:$/,
    "batch:x": /^batch: x is not the number/,
    "other:thing": /^other: is not a filter; write kind:other:thing for .* or use one of kind: queue:/,
    "state:failed": /^state: is not a filter; choose the state in the tabs/,
    "from:2h": /^from: is not a filter; write ended:2h/,
    "ended:yesterday": /^ended: yesterday is not a time; write ended:2h/,
    "created:2d..3d": /^created: 2d..3d ends before it begins/,
    "created:99999999999d": /is not a time/,
  };
  for (const [text, want] of Object.entries(errors)) {
    const got = filterOf(parseTokens(text), [], 1e12);
    match(typeof got === "string" ? got : JSON.stringify(got), want, text);
  }
  for (const text of [`id:${id}/7`, id, "kind:k", "queue:q", "name:n", "error:e", "tag:t", "unique:u", "created:2h", "ended:..2h", "like:x"]) {
    const got = filterOf(parseTokens(text), [], 1e12);
    equal(typeof got === "object" && Object.keys(got).length, 1, text);
  }
});

test("a line means the same here and on the command line", () => {
  for (const c of shared.cases) {
    const got = repeatedName(c.line) ?? filterOf(parseTokens(c.line), [], Date.parse(shared.now));
    deepEqual(typeof got === "string" ? got.slice(0, c.error?.length) : got, c.error ?? c.filter, c.line);
  }
});

test("times are ages or dates, and stretches have one or two", () => {
  equal(readTime("2h", 10_000_000), 2_800_000);
  equal(readTime("2026-11-20", 0), new Date(2026, 10, 20).getTime());
  equal(readTime("soon", 0), undefined);
  deepEqual(readSpan("2h", 10_000_000), { from: 2_800_000 });
  deepEqual(readSpan("..2h", 10_000_000), { to: 2_800_000 });
  deepEqual(readSpan("2h..1h", 10_000_000), { from: 2_800_000, to: 6_400_000 });
  for (const text of ["..", "1h..2h..3h", "x..1h", "1h..x"]) equal(readSpan(text, 1e12), undefined);
});

test("a word that is no state is named", () => {
  deepEqual(statesOf("failed,cancelled"), { states: ["STATE_FAILED", "STATE_CANCELLED"] });
  deepEqual(statesOf(""), { states: [] });
  match(statesOf("faild").wrong ?? "", /^"faild" is not a state of this list; choose one of succeeded/);
  match(statesOf("failed,").wrong ?? "", /^"" is not a state/);
  match(statesOf("blocked", ["running", "failed"]).wrong ?? "", /choose one of running, failed\.$/);
});

test("the top box looks everywhere unless the line has filters of jobs", () => {
  deepEqual(["anna@gmx.example", " Anna Schmidt ", '"kind:x"', "https://a.example/b", "unique:order-7", 'tag:"a b"'].map(globalSearchOf), [
    { text: "anna@gmx.example" }, { text: "Anna Schmidt" }, { text: "kind:x" }, { text: "https://a.example/b" }, { text: "order-7", as: "unique" }, { text: "a b", as: "tag" },
  ]);
  for (const line of ["", "kind:mail", "mail error:timeout", "tag:a queue:b", "tag:a tag:b", "tag:", "state:failed"]) equal(globalSearchOf(line), undefined, line);
});

test("runs are searched with the terms of the command line", () => {
  deepEqual(runSearchOf("etl: spring campaign"), { search: "etl: spring campaign" });
  deepEqual(runSearchOf('spring campaign created:3d..2d unique:"order 8"'), { search: "spring campaign", created: "3d..2d", unique: "order 8" });
  deepEqual(runSearchOf("name:nightly-etl"), { name: "nightly-etl" });
  for (const line of ["created:soon", "queue:bulk", "tag:a tag:b", "tag:"]) equal(typeof runSearchOf(line), "string", line);
});

test("every short search line survives being written and read again", () => {
  const pieces = ["error:", "ended:", "undo:", "x", ":", '"', "\\", " ", "..", "2h", "é", id];
  let lines = [""];
  for (let length = 1; length <= 4; length++) {
    lines = lines.flatMap((line) => pieces.map((piece) => line + piece));
    for (const line of lines) {
      const tokens = parseTokens(line);
      deepEqual(parseTokens(writeTokens(tokens)), tokens, line);
      doesNotThrow(() => filterOf(tokens, [], 0), line);
    }
  }
});

test("an address beside a kind gets the name of its filter", () => {
  equal(repeatedName("p1@example.com kind:smtp"), '"p1@example.com" has no filter name; write args:p1@example.com to search the arguments');
});
