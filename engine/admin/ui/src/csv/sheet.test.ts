import assert from "node:assert/strict";
import test from "node:test";
import cases from "../../../../../cmd/internal/cli/output/testdata/cells.json" with { type: "json" };
import { cell, Sheet } from "./sheet.ts";

test("cells are those of the command line", () => {
  assert.ok(cases.length > 10);
  for (const [text, want] of cases) assert.equal(cell(text!), want);
});

test("a column that appears late is empty in the rows before", () => {
  const sheet = new Sheet(["id"]);
  sheet.add([["id", "1"]]);
  sheet.add([["=b", 'say "a,b"'], ["id", "2"]]);
  sheet.add([["c", "x"]]);
  assert.equal(sheet.parts().join(""), '\ufeffid,\'=b,c\r\n1,,\r\n2,"say ""a,b""",\r\n,,x\r\n');
});
