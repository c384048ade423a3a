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

test("the last column follows those that later rows add, and exists only if a row has it", () => {
  const sheet = new Sheet(["id"], "batch");
  sheet.add([["id", "1"]]);
  assert.equal(sheet.parts().join(""), "\ufeffid\r\n1\r\n");
  sheet.add([["id", "2"], ["batch", "=a,b"]]);
  sheet.add([["id", "3"], ["args.n", "7"]]);
  assert.equal(sheet.parts().join(""), `\ufeffid,args.n,batch\r\n1,,\r\n2,,"'=a,b"\r\n3,7,\r\n`);
});
