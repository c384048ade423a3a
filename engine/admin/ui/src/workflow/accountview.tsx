// The account of a campaign: its letters, and who got which.
import type { JSX } from "preact";
import { useMemo, useRef, useState } from "preact/hooks";
import { isOperator } from "../access.ts";
import { firstLine } from "../components/failure.tsx";
import { NameFilter } from "../components/namefilter.tsx";
import { Failure, Notice } from "../components/notice.tsx";
import { Chips } from "../components/search.tsx";
import { StateBadge } from "../components/state.tsx";
import { Table, type Column } from "../components/table.tsx";
import { capital, number, plural } from "../format.ts";
import { useLoad } from "../load.ts";
import { href, param, setQuery, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import type { StateName } from "../state.ts";
import { JobCache, readAccount, statuses, type Account, type Letter, type Line, type Status } from "./account.ts";
import { leaveOut } from "./leaveout.tsx";
import { audienceOfCells, searchRows } from "./leaving.ts";
import { hasOnlyHarmlessFailures, type Model } from "./model.ts";
import { identity, leaveOutKey } from "./people.ts";

/** Up to so many nodes, the account of an open run is read again by itself. */
const MAX_LIVE_NODES = 2000;
/** The rows that are shown at first, and with each "Show more". */
const ROWS_PER_STEP = 50;
const IN_DOUBT = "in doubt";

/** The label of a status. In a report about emails, "open" would read as an open rate. */
function statusWord(status: string): string {
  if (status === "dismissed") return "counted as succeeded";
  return status === "open" ? "pending" : status;
}

export function AccountView({ id, model }: { id: string; model: Model }): JSX.Element {
  const nodes = model.workflow?.nodes ?? 0;
  const isLive = model.running && nodes <= MAX_LIVE_NODES;
  const details = useMemo(() => new JobCache(), [id]);
  const hasRead = useRef(false);
  const read = useLoad<Account>(model.workflow ? `account ${id} ${model.workflow.finishedAt}` : "", async (signal, show) => {
    const account = await readAccount(id, details, signal, hasRead.current ? undefined : show);
    hasRead.current = true;
    return account;
  }, isLive ? 2500 : undefined);
  const account = read.data;
  return (
    <div class={`wf-view wf-list wf-account ${hasOnlyHarmlessFailures(model) ? "harmless" : ""}`}>
      {read.error ? <Failure error={read.error} retry={read.reload} /> : null}
      {!account ? (read.error ? null : <p class="loading" role="status">Loading…</p>)
        : account.unreadable === "hidden" ? <Notice>The rows of this run are hidden from you. An operator can see its delivery report.</Notice>
        : account.unreadable ? <Notice><p>The rows of this run are encrypted, and the admin page has no key. For its delivery report, run <code>heddle export {id} --codec-keys FILE</code>.</p></Notice>
        : (
          <>
            {!account.isWhole ? <p class="muted num" role="status">Counting: {Math.floor((100 * account.last) / Math.max(nodes, account.last, 1))}% of the run is read.</p>
              : nodes > MAX_LIVE_NODES ? <p class="row muted">A run of this size is counted only when you ask.<button type="button" class="small" disabled={read.loading} onClick={read.reload}>{read.loading ? "Counting…" : "Count again"}</button></p> : null}
            {account.series.map((name) => <Series key={name} name={name} isRow={account.isRowOfSeries} />)}
            {account.letters.length > 0 ? <Letters account={account} /> : null}
            {account.unread.length > 0 && !account.isRowOfSeries ? <p class="muted">List not loaded yet, and so not counted: {account.unread.join(", ")}.</p> : null}
            {account.adding.length > 0 ? <p class="muted">Not all rows have been added yet: {[...new Set(account.adding)].join(", ")}.</p> : null}
            {account.letters.length > 0 || (account.unread.length > 0 && account.series.length === 0) ? <Rows id={id} account={account} details={details} />
              : account.isWhole && account.series.length === 0 ? <Notice>This run has no list of rows.</Notice> : null}
          </>
        )}
    </div>
  );
}

function Series({ name, isRow }: { name: string; isRow: boolean }): JSX.Element {
  return (
    <Notice>
      <p>
        This run {isRow ? "is one row" : "reads the list"} of the series <b>{name}</b>, in which <a href={href("/workflows", { tag: `series/${name}` })}>each row has its own run</a>.
        To find a person, type their address or id into the box at the top. For the delivery report of all rows, run <code>heddle export {name}</code>.
      </p>
    </Notice>
  );
}

function Letters({ account }: { account: Account }): JSX.Element {
  const doubts = useMemo(() => {
    const counts = new Map<Letter, number>();
    for (const { doubt, list } of account.lines) if (doubt) counts.set(list.letter, (counts.get(list.letter) ?? 0) + 1);
    return counts;
  }, [account]);
  const figure = (letter: Letter, status: string, n = 0): JSX.Element => (n === 0
    ? <span class="muted">0</span>
    : <a href={withQuery({ letter: letter.name, status, who: null })} aria-label={`${number(n)} ${statusWord(status)} in ${letter.name}`}>{number(n)}</a>);
  const missing = (letter: Letter): number => statuses.reduce((rest, status) => rest - letter.counts[status], letter.read);
  const isUsual = (status: Status): boolean => ["succeeded", "failed", "left out", "open"].includes(status);
  const columns: Column<Letter>[] = [
    { head: "Email", class: "bare whole wide", cell: (letter) => <b>{letter.name}</b> },
    { head: "Rows read", class: "num", cell: (letter) => number(letter.read) },
    ...statuses.filter((status) => isUsual(status) || account.letters.some((letter) => letter.counts[status] > 0))
      .map((status) => ({ head: capital(statusWord(status)), class: "num", cell: (letter: Letter) => figure(letter, status, letter.counts[status]) })),
  ];
  if (account.isWhole && account.letters.some((letter) => missing(letter) !== 0)) columns.push({ head: "Not in the engine", class: "num", cell: (letter) => number(missing(letter)) });
  if (doubts.size > 0) columns.push({ head: "Of all these, in doubt", class: "num", cell: (letter) => figure(letter, IN_DOUBT, doubts.get(letter)) });
  return <div class="panel"><Table label="Emails" columns={columns} rows={account.letters} id={(letter) => letter.name} /></div>;
}

/** Whether a run remembers that somebody is left out. No row shows that before their next letter is read. Only operators may ask. */
function useIsLeftOut(workflowId: string, who: string): boolean {
  const key = who && isOperator.value ? leaveOutKey(identity(who)) : undefined;
  const read = useLoad(key ? `left out ${workflowId} ${key}` : "", (signal) => call("WorkflowService/LeaveOut", { workflowId, keys: [key!], onlyAsk: true }, signal));
  return key !== undefined && (read.data?.remembered ?? []).includes(key);
}

function Rows({ id, account, details }: { id: string; account: Account; details: JobCache }): JSX.Element {
  const [who, letter, status] = [param("who"), param("letter"), param("status")];
  const [rowLimit, setRowLimit] = useState(ROWS_PER_STEP);
  const [isAsking, setAsking] = useState(false);
  const { found, isPerson } = useMemo(() => searchRows(account.lines, who), [account, who]);
  const lines = useMemo(() => {
    const wanted = found.filter((line) => (!letter || line.list.letter.name === letter) && (!status || (status === IN_DOUBT ? line.doubt : line.status === status)));
    const place = new Map(account.letters.map((each, i) => [each, i]));
    return wanted.sort((a, b) => place.get(a.list.letter)! - place.get(b.list.letter)! || a.row.n - b.row.n);
  }, [found, account, letter, status]);
  const chips = Object.entries({ letter, status }).filter(([, value]) => value !== "").map(([name, value]) => (name === "letter" ? { name: "email", value } : { name, value: statusWord(value) }));
  const isLeftOut = useIsLeftOut(id, isPerson ? who : "");
  const ask = (): void => {
    setAsking(true);
    void leaveOut(id, details, who).finally(() => setAsking(false));
  };
  return (
    <>
      <div class="row">
        <NameFilter name="Find a person" label="Find an address, an id or a name" value={who} set={(text) => setQuery({ who: text, letter: null, status: null })} />
        <Chips tokens={chips} remove={(chip) => setQuery({ [chip.name === "email" ? "letter" : chip.name]: null })} />
        {isPerson && isOperator.value ? <button type="button" class="danger" disabled={!account.isWhole || isAsking} onClick={ask}>Leave this person out</button> : null}
        {isAsking && account.last > MAX_LIVE_NODES ? <span class="muted" role="status">Reading the run again…</span> : null}
      </div>
      {isLeftOut ? <Notice><p><b>{who}</b> has been left out of this run. This also applies to rows that are added later.</p></Notice> : null}
      <div class="panel">
        {lines.length === 0 ? <p class="empty muted">{isPerson && found.length === 0 ? "No row goes to exactly this address" : "No row matches"}{account.isWhole ? "." : " so far."}</p>
          : <Table label="Rows" columns={columns} rows={lines.slice(0, rowLimit)} id={(line) => `${line.list.path} ${line.row.n} ${line.job?.node}`} />}
        {lines.length > rowLimit ? <p class="pager muted"><span class="num">The first {number(rowLimit)} of {plural(lines.length, "row")}</span><button type="button" class="small" onClick={() => setRowLimit(rowLimit + ROWS_PER_STEP)}>Show more</button></p> : null}
      </div>
    </>
  );
}

const icons: Partial<Record<Status, StateName>> = { "left out": "skipped", dismissed: "succeeded", open: "scheduled" };

const columns: Column<Line>[] = [
  { head: "Who", class: "bare whole", cell: (line) => <Who line={line} /> },
  { head: "Email", class: "long", cell: ({ list, job }) => (job ? <a href={withQuery({ sel: job.node })}>{list.letter.name}</a> : list.letter.name) },
  { head: "Status", class: "bare nowrap", cell: ({ status, doubt }) => <><StateBadge state={icons[status] ?? (status as StateName)}>{statusWord(status)}</StateBadge>{doubt ? <> <span class="tag warn">{doubt}</span></> : null}</> },
  { head: "Why", class: "bare whole wide", cell: ({ status, note }) => <span class={status === "failed" ? "error-line mono" : "muted lines"} title={note}>{firstLine(note)}</span> },
];

function Who({ line }: { line: Line }): JSX.Element {
  const [address, ...others] = audienceOfCells(line).own;
  const { id = "", n } = line.row;
  const who = (others.length === 0 && address) || id;
  const name = id || address || `row ${n}`;
  return (
    <>
      {who ? <a href={withQuery({ who: identity(id) === who ? id : who, letter: null, status: null })}><b>{name}</b></a> : <b>{name}</b>}
      {id && address && identity(id) !== address ? <span class="muted"> {address}</span> : null}
    </>
  );
}
