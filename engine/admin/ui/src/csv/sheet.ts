// Rows as CSV that is safe to open. The rules for a cell are those of cmd/internal/cli/output, whose
// testdata/cells.json tests both.

// oxlint-disable-next-line no-control-regex
const controls = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u202a-\u202e\u2066-\u2069]/g;
// A spreadsheet that expects semicolons or tabs begins a cell behind them, and behind a line break.
const formulaInside = /([;\t\n][ "]*)([=@]|[-+][\w.]*[(|=])/g;

/** A text without control characters, and with ' before what a spreadsheet would run as a formula. */
export function cell(text: string): string {
  const safe = text.replaceAll("\r\n", "\n").replace(controls, "\ufffd").replace(formulaInside, "$1'$2");
  return /^ *[\t=+\-@＝＋－＠]/.test(safe) && !/^-\d+([.,]\d+)*$/.test(safe) ? `'${safe}` : safe;
}

function csvLine(cells: (string | undefined)[]): string {
  return Array.from(cells, (text) => cell(text ?? "")).map((c) => (/[",\n]/.test(c) ? `"${c.replaceAll('"', '""')}"` : c)).join(",");
}

/** A table that gets its columns from the rows, in the order in which they appear. */
export class Sheet {
  readonly columns = new Map<string, number>();
  private readonly lines: [text: string, cells: number, lastCell: string | undefined][] = [];
  private readonly lastColumn: string | undefined;

  /** If any row has lastColumn, it follows all other columns, so that it never changes their positions. */
  constructor(columns: string[] = [], lastColumn?: string) {
    this.lastColumn = lastColumn;
    for (const name of columns) this.columns.set(name, this.columns.size);
  }

  get rows(): number {
    return this.lines.length;
  }

  add(row: [column: string, text: string][]): void {
    const cells: string[] = [];
    for (const [name, text] of row) {
      if (name === this.lastColumn) continue;
      if (!this.columns.has(name)) this.columns.set(name, this.columns.size);
      cells[this.columns.get(name)!] = text;
    }
    this.lines.push([csvLine(cells), Math.max(1, cells.length), row.find(([name]) => name === this.lastColumn)?.[1]]);
  }

  /** The lines of the file. It begins with the mark by which Excel knows UTF-8. */
  parts(): string[] {
    const hasLastColumn = this.lines.some(([, , lastCell]) => lastCell !== undefined);
    const ending = (lastCell: string | undefined): string => (hasLastColumn ? `,${csvLine([lastCell])}\r\n` : "\r\n");
    return [
      `\ufeff${csvLine([...this.columns.keys()])}${ending(this.lastColumn)}`,
      ...this.lines.map(([text, cells, lastCell]) => `${text}${",".repeat(Math.max(0, this.columns.size - cells))}${ending(lastCell)}`),
    ];
  }
}
