import type { JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { thisInstant } from "../clock.ts";
import { Fold } from "../components/fold.tsx";
import { Loading, Notice } from "../components/notice.tsx";
import { clock, dateTime, millis, number, plural } from "../format.ts";
import { useLoad } from "../load.ts";
import { param, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { clockIn, localZone } from "../zone.ts";
import { scheduleHref } from "./fates.ts";
import { moveFocusByArrow } from "./parts.tsx";
import { daysFrom, hourOf, readEntries, weekOf, type Slot } from "./week.ts";

/** Schedules of an hour that are listed at once; more on demand. */
const ROWS_PER_STEP = 100;

const dayName = new Intl.DateTimeFormat("en", { weekday: "short", day: "numeric", month: "short" });

/** The coming week: how many schedules run in each hour, and which in the chosen one. */
export function Calendar({ search }: { search: string }): JSX.Element {
  const read = useLoad("calendar", async (signal) => {
    const from = thisInstant();
    const to = daysFrom(from).at(-1)!;
    return { from, to, ...await readEntries((r) => call("ScheduleService/Calendar", r, signal), from, to) };
  }, 300_000);
  return (
    <Loading of={read}>
      {({ from, to, entries, until }) => {
        const text = search.toLowerCase();
        const week = weekOf(entries.filter((e) => (e.name ?? "").toLowerCase().includes(text)), from, until);
        const hours = week.days.flatMap((d) => [...d.hours.keys()]);
        const asked = hourOf(millis(param("hour")) ?? 0);
        const chosen = hours.includes(asked) ? asked : hours[0];
        const slots = week.days.flatMap((d) => d.hours.get(chosen ?? 0) ?? []);
        return (
          <>
            {until < to ? <Notice>There are too many occurrences to show: the calendar ends at {dateTime(until)}.</Notice> : null}
            {week.constant.length > 0 ? (
              <Fold class="fold" name="constant" summary={`${plural(week.constant.length, "schedule")} that ${week.constant.length === 1 ? "runs" : "run"} in most hours ${week.constant.length === 1 ? "is" : "are"} left out below`}>
                <ul class="legend">{week.constant.map((name) => <li key={name}><a href={scheduleHref(name)}>{name}</a></li>)}</ul>
              </Fold>
            ) : null}
            {chosen === undefined ? <p class="panel empty">{week.constant.length > 0 ? "Nothing else runs" : search ? `No schedule with ${search} in its name runs` : "No schedule runs"} in the coming week.</p> : (
              <div class="week">
                <section class="panel" aria-label="Schedules by hour">
                  <div class="days" onKeyDown={moveFocusByArrow}>
                    <ol class="hours num" aria-hidden="true">{Array.from({ length: 24 }, (_, h) => <li key={h}>{String(h).padStart(2, "0")}</li>)}</ol>
                    {week.days.map((d) => (
                      <section key={d.at} aria-label={dayName.format(d.at)}>
                        <h3>{clockIn(localZone, d.at).weekday} {new Date(d.at).getDate()}</h3>
                        <ol>{[...d.hours].map(([hour, s]) => <Hour key={hour} at={hour} slots={s} chosen={hour === chosen} />)}</ol>
                      </section>
                    ))}
                  </div>
                </section>
                <Chosen key={chosen} slots={slots} asked={param("hour") !== ""} />
              </div>
            )}
            <p class="muted">Times are in your time zone, {localZone}. Paused schedules are not shown.</p>
          </>
        );
      }}
    </Loading>
  );
}

function Hour({ at, slots, chosen }: { at: number; slots: Slot[]; chosen: boolean }): JSX.Element {
  const hour = clock(at).slice(0, 5);
  const what = slots.length === 1 ? slots[0]!.name : number(slots.length);
  return (
    <li style={{ gridRow: new Date(at).getHours() + 1 }}>
      <a
        class="clip" href={withQuery({ hour: new Date(at).toISOString().replace(":00.000", ""), shown: null })} tabIndex={chosen ? 0 : -1} aria-current={chosen ? "true" : undefined}
        title={slots.length === 1 ? what : undefined} aria-label={`${hour}, ${slots.length === 1 ? what : plural(slots.length, "schedule")}`}
        style={{ "--heat": `${Math.min(45, 8 + 7 * Math.log2(slots.length))}%` }}
      >{what}</a>
    </li>
  );
}

/** The schedules of one hour. */
function Chosen({ slots, asked }: { slots: Slot[]; /** By a person, who is to see them where they stand below. */ asked: boolean }): JSX.Element {
  const panel = useRef<HTMLElement>(null);
  useEffect(() => { if (asked && innerWidth <= 1100) panel.current?.scrollIntoView({ block: "nearest" }); }, []);
  const shown = Math.max(ROWS_PER_STEP, Number(param("shown")) || 0);
  return (
    <section class="panel" aria-labelledby="hour" ref={panel}>
      <header><h2 id="hour">{dayName.format(slots[0]!.at)}, {clock(hourOf(slots[0]!.at)).slice(0, 5)}</h2><span class="muted">{plural(slots.length, "schedule")}</span></header>
      <ul class="list">
        {slots.slice(0, shown).map((s) => (
          <li key={s.name}>
            <span class="num muted">{clock(s.at).replace(/:00$/, "")}</span>
            <a class="grow name" href={scheduleHref(s.name)}>{s.name}</a>
            {s.times > 1 ? <span class="muted num">{plural(s.times, "time")}</span> : null}
          </li>
        ))}
      </ul>
      {slots.length > shown ? <p class="pager muted"><span>{number(shown)} of {number(slots.length)}. <a href={withQuery({ shown: shown + ROWS_PER_STEP })}>Show {ROWS_PER_STEP} more</a></span></p> : null}
    </section>
  );
}
