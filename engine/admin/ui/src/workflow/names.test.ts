import assert from "node:assert/strict";
import { test } from "node:test";
import { abridged, differences, linesOf, shorten, withoutShared } from "./names.ts";

const upTo = (n: number) => (s: string): boolean => s.length <= n;
const short = (names: string[], room: number): string[] => differences(names).map((d, i) => shorten(names[i]!, d, upTo(room)));

test("names differ in a word, from some letter on", () => {
  assert.deepEqual(differences(["abc", "abd", "x", "abd"]), [{ word: 0, from: 2 }, { word: 0, from: 2 }, { word: 0, from: 0 }, { word: 0, from: 2 }]);
  assert.deepEqual(differences(["one", ""]), [{ word: 0, from: 0 }, { word: 0, from: 0 }]);
  assert.deepEqual(differences(["part", "part 2"]), [{ word: 0, from: 4 }, { word: 5, from: 5 }]);
});

test("the part that tells names apart stays", () => {
  const names = ["NFCORE_RNASEQ.RNASEQ.PREPARE_GENOME.GUNZIP_GTF", "NFCORE_RNASEQ.RNASEQ.PREPARE_GENOME.GUNZIP_ADDITIONAL_FASTA", "NFCORE_RNASEQ.RNASEQ.MULTIQC", "letter to everybody"];
  assert.deepEqual(short(names, 20), ["…GENOME.GUNZIP_GTF", "…ADDITIONAL_FASTA", "…RNASEQ.MULTIQC", "letter to everybody"]);
  assert.deepEqual(short(names, 12), ["…GUNZIP_GTF", "…FASTA", "…MULTIQC", "letter to e…"]);
});

test("names with the same end are told apart by what comes before it", () => {
  const graph = "BEDGRAPH_BEDCLIP_BEDGRAPHTOBIGWIG";
  assert.deepEqual(short([`${graph}_FORWARD.UCSC_BEDCLIP`, `${graph}_REVERSE.UCSC_BEDCLIP`, `${graph}_FORWARD.UCSC_BEDGRAPH`, `${graph}_REVERSE.UCSC_BEDGRAPH`], 12), ["FOR…BEDCLIP", "REV…BEDCLIP", "FOR…BEDGRAPH", "REV…BEDGRAPH"]);
  assert.deepEqual(short(["BAM_RSEQC.RSEQC_JUNCTIONSATURATION", "BAM_RSEQC.RSEQC_JUNCTIONANNOTATION"], 10), ["JUN…SATUR…", "JUN…ANNOT…"]);
  assert.deepEqual(short(["RNASEQ.PREPARE_GENOME.CUSTOM_GETCHROMSIZES", "RNASEQ.CUSTOM_DUMPSOFTWAREVERSIONS"], 10), ["…GETCHROM…", "…DUMPSOFT…"]);
});

test("copies are told apart by their number", () => {
  assert.deepEqual(short(["ALIGN_BOWTIE2.SAMTOOLS_INDEX", "ALIGN_BOWTIE2.SAMTOOLS_INDEX 2", "TRIM_IVAR.SAMTOOLS_INDEX", "TRIM_IVAR.SAMTOOLS_INDEX 2"], 11), ["BOW…S_INDEX", "BOW…INDEX 2", "IVA…S_INDEX", "IVA…INDEX 2"]);
});

test("a beginning that is enough is left as it is", () => {
  assert.deepEqual(short(["index the reference genome", "sort the reference genome"], 10), ["index the…", "sort the…"]);
});

test("there is an answer without room", () => {
  assert.deepEqual(short(["", "a.long.name", "a.long.game"], 1), ["", "…", "…"]);
});

test("a number does not stand alone", () => {
  assert.deepEqual(short(["RNASEQ.TRIMGALORE_7", "RNASEQ.TRIMGALORE_8", "RNASEQ.SORT_74"], 10), ["TRIMGALO…7", "TRIMGALO…8", "…SORT_74"]);
});

test("what all names say is left out", () => {
  assert.deepEqual(withoutShared(["NFCORE_RNASEQ.RNASEQ.ALIGN.SORT", "NFCORE_RNASEQ.RNASEQ.QC"]), ["ALIGN.SORT", "QC"]);
  assert.deepEqual(withoutShared(["campaign.send", "campaign.report"]), ["campaign.send", "campaign.report"]);
  assert.deepEqual(withoutShared(["mAdd_ID", "mViewer_ID07", "mFit_ID08", "mFit_ID09"]), ["mAdd", "mViewer", "mFit_ID08", "mFit_ID09"]);
  assert.deepEqual(withoutShared(["orders.load", "users.load"]), ["orders.load", "users.load"]);
});

test("a long name keeps what tells it from the others", () => {
  const names = ["BAM_STATS_SAMTOOLS.IDXSTATS", "COVERAGE_CLIP_TO_BIGWIG_FORWARD", "COVERAGE_CLIP_TO_BIGWIG_REVERSE", "TRIM_READS_WITH_GALORE"];
  assert.deepEqual(names.map((name) => abridged(name, names, (text) => text.length <= 16)), ["IDXSTATS", "COVERAGE…FORWARD", "COVERAGE…REVERSE", "TRIM_READS_WITH…"]);
});

test("a label breaks between words before it is cut", () => {
  const lines = (name: string): string[] => linesOf(name, { word: 0, from: 0 }, (text) => text.length <= 10);
  assert.deepEqual(lines("campaign.send"), ["campaign.", "send"]);
  assert.deepEqual(lines("sendWelcomeMail"), ["sendWelcom", "eMail"]);
  assert.deepEqual(lines("send"), ["send"]);
  assert.deepEqual(lines("abcdefghijklmnopqrstuvwxyz"), ["abcdefghij", "klmnopqrs…"]);
});
