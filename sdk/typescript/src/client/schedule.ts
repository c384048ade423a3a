import { create } from "@bufbuild/protobuf";
import type { CodecChain } from "../codec/chain.js";
import { withLocation } from "../errors.js";
import { Missed, Overlap, type Schedule as ScheduleProto, ScheduleSchema } from "../gen/heddle/v1/schedule_pb.js";
import { checkKeys, choose } from "../values/check.js";
import { type Duration, optionalDuration, timeProto } from "../values/duration.js";
import { submissionOf, type Work } from "./submission.js";

/** Starts work at the times of a clock. */
export interface Schedule {
  name: string;
  /** Five fields, or six with seconds first, or a form such as "@daily" or "@every 90s". */
  cron: string;
  /** What each run does. It is stored as it is now, and no middleware sees it. */
  work: Work;
  /** The time zone whose clock counts, such as "Europe/Berlin". Default UTC. */
  zone?: string;
  /** What happens while an earlier run is still going. Default "skip". */
  overlap?: "skip" | "queue" | "allow" | "cancel";
  /** How many times may wait with the overlap "queue". Default 1. */
  queueMax?: number;
  /** What happens to times at which no engine was running. The default, "once", starts one run for all of them. */
  missed?: "once" | "skip" | "all";
  /** Delays each run by up to this much. */
  jitter?: Duration;
  /** Drops a time whose first job can only start later than this. */
  startWithin?: Duration;
  /** There is no time before this one. */
  start?: Date;
  /** There is no time at or after this one. */
  end?: Date;
  /** Also starts a run when the schedule is created. */
  runOnCreate?: boolean;
}

const keys = ["name", "cron", "work", "zone", "overlap", "queueMax", "missed", "jitter", "startWithin", "start", "end", "runOnCreate"];
const overlaps = { skip: Overlap.SKIP, queue: Overlap.QUEUE, allow: Overlap.ALLOW, cancel: Overlap.CANCEL };
const missedRules = { once: Missed.ONCE, skip: Missed.SKIP, all: Missed.ALL };

/** Returns a schedule as it is sent, with encoded payloads. The engine checks its rules. */
export async function scheduleProto(schedule: Schedule, codecs: CodecChain): Promise<ScheduleProto> {
  checkKeys("schedule", schedule, keys);
  const plain = withLocation(`schedule "${schedule.name}"`, () =>
    create(ScheduleSchema, {
      ...schedule,
      work: submissionOf(schedule.work, codecs),
      overlap: schedule.overlap && choose("overlap", schedule.overlap, overlaps),
      missed: schedule.missed && choose("missed", schedule.missed, missedRules),
      jitter: optionalDuration(schedule.jitter, "jitter"),
      startWithin: optionalDuration(schedule.startWithin, "startWithin"),
      start: schedule.start && timeProto(schedule.start, "start"),
      end: schedule.end && timeProto(schedule.end, "end"),
    }),
  );
  return codecs.encodeMessage(ScheduleSchema, plain);
}
