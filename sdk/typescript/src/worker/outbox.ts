// Keeps the progress and the log lines of jobs until an engine has stored them, in bounded memory.
import { create, toBinary } from "@bufbuild/protobuf";
import { messageOf } from "../errors.js";
import { type HeldLease, type JobNews, JobNewsSchema, type Lease, LogLinesSchema, WorkerService } from "../gen/heddle/v1/worker_pb.js";
import { maxRequestBytes } from "../rpc/http.js";
import { Wakeup } from "../values/timers.js";
import { storableText } from "./ending.js";
import type { Link } from "./link.js";
import type { ThrottledLog } from "./logs.js";

const maxOutboxBytes = 32 << 20;
// With many jobs, the pause between requests is longer, because large pieces cost the engine less.
const manyJobs = 200;
const shortPauseMs = 250;
const longPauseMs = 700;

// An engine keeps the first and the last lines of an attempt.
const headLines = 100;
const tailLines = 900;
const maxLineBytes = 4096;
const maxNoteBytes = 1000;
// This estimates a line or a job's news without their texts.
const fixedFieldBytes = 100;

interface Line {
  number: bigint;
  atUs: bigint;
  level: number;
  text: Uint8Array;
}

// What the outbox needs of its worker.
interface RuntimeOfOutbox {
  readonly link: Link;
  readonly throttledLog: ThrottledLog;
  readonly changed: Wakeup;
}

// The attempt that some news is about.
interface NewsSource {
  readonly lease: Lease;
  readonly heldLease: HeldLease;
  readonly hasEnded: boolean;
}

/** Sends the news of all jobs of a worker. */
export class Outbox {
  /** The size of the lines that are waiting. */
  bytes = 0;
  /** Everything has been sent. */
  isIdle = true;
  readonly #runtime: RuntimeOfOutbox;
  readonly #queued = new Set<News>();
  readonly #hurry = new Wakeup();
  #isFlushing = false;

  constructor(runtime: RuntimeOfOutbox) {
    this.#runtime = runtime;
  }

  /** Notes that a job has news. */
  queue(news: News): void {
    if (this.#runtime.link.isClosed) return;
    this.#queued.add(news);
    if (this.isIdle) void this.#sendAll();
    else if (this.#isUrgent) this.#hurry.notify();
  }

  /** Sends without pauses from now on. */
  flush(): void {
    this.#isFlushing = true;
    this.#hurry.notify();
  }

  get #isUrgent(): boolean {
    return this.#isFlushing || this.bytes >= maxOutboxBytes / 2;
  }

  async #sendAll(): Promise<void> {
    const { link, throttledLog, changed } = this.#runtime;
    this.isIdle = false;
    for (let pauseMs = shortPauseMs; this.#queued.size > 0 && !link.isClosed; ) {
      await this.#hurry.until(() => this.#isUrgent, pauseMs);
      const news = this.#takeNews();
      pauseMs = news.length > manyJobs ? longPauseMs : shortPauseMs;
      if (this.#queued.size > 0) pauseMs = 0; // The request is full.
      await link.repeat("send progress and logs", WorkerService.method.tell, { news }, () => {}).catch((error: unknown) => {
        throttledLog.write("warn", "the engine did not store job log lines", { error: messageOf(error) });
      });
    }
    this.isIdle = true;
    changed.notify();
  }

  #takeNews(): JobNews[] {
    const taken: JobNews[] = [];
    const room = { bytes: maxRequestBytes };
    for (const news of this.#queued) {
      if (room.bytes <= 0) break;
      this.#queued.delete(news);
      taken.push(news.take(room));
      if (news.hasLines) this.#queued.add(news); // It goes to the end, or it could fill every request.
    }
    return taken;
  }
}

/** What one attempt has told, and the engine does not have yet. */
export class News {
  readonly #attempt: NewsSource;
  readonly #outbox: Outbox;
  readonly #head: Line[] = [];
  readonly #tail: Line[] = [];
  /** Dropped lines count too, so they leave a gap in the numbers. */
  #lineCount = 0;
  #progress: { done: number; total: number; note: string } | undefined;

  constructor(attempt: NewsSource, outbox: Outbox) {
    this.#attempt = attempt;
    this.#outbox = outbox;
  }

  get hasLines(): boolean {
    return this.#head.length + this.#tail.length > 0;
  }

  setProgress(done: number, total: number, note: string): void {
    this.#progress = { done, total, note };
    this.#outbox.queue(this);
  }

  /** Sends the progress again. A new leader does not know it, and the last one of an attempt has to be stored. */
  resendProgress(): void {
    if (this.#progress) this.#outbox.queue(this);
  }

  /** Adds a line. If there is no room, it drops the oldest lines of the tail, or else the new one. */
  addLine(level: number, message: string): void {
    const isFull = () => this.#outbox.bytes >= maxOutboxBytes;
    this.#lineCount++;
    while (this.#tail.length >= tailLines || (this.#tail.length > 0 && isFull())) this.#removeOldest(this.#tail);
    if (isFull()) return;
    const text = Buffer.from(storableText(message, maxLineBytes));
    const line = { number: BigInt(this.#lineCount), atUs: BigInt(Date.now()) * 1000n, level, text };
    (this.#lineCount <= headLines ? this.#head : this.#tail).push(line);
    this.#outbox.bytes += bytesOf(line);
    this.#outbox.queue(this);
  }

  /** Removes and returns as much as there is room for, and takes its size off the room. */
  take(room: { bytes: number }): JobNews {
    const { lease, heldLease, hasEnded } = this.#attempt;
    const chunks = [...this.#takeChunk(this.#head, room), ...this.#takeChunk(this.#tail, room)];
    const told = this.#progress;
    const progress = told && { done: asCount(told.done), total: asCount(told.total), note: storableText(told.note, maxNoteBytes) };
    room.bytes -= fixedFieldBytes + (progress?.note.length ?? 0);
    const mayHaveRunBefore = lease.attempt > 1 || lease.runAtUs > lease.createdUs + 1_000_000n;
    return create(JobNewsSchema, {
      lease: heldLease, batch: lease.batch, attempt: lease.attempt, again: mayHaveRunBefore,
      progress, chunks, ended: hasEnded && !this.hasLines,
    });
  }

  #takeChunk(from: Line[], room: { bytes: number }) {
    const lines: Line[] = [];
    while (from.length > 0 && room.bytes > 0) {
      const line = this.#removeOldest(from);
      lines.push(line);
      room.bytes -= bytesOf(line);
    }
    if (lines.length === 0) return [];
    return [{ first: lines[0]!.number, last: lines.at(-1)!.number, lines: toBinary(LogLinesSchema, create(LogLinesSchema, { lines })) }];
  }

  #removeOldest(from: Line[]): Line {
    const line = from.shift()!;
    this.#outbox.bytes -= bytesOf(line);
    return line;
  }
}

function bytesOf(line: Line): number {
  return fixedFieldBytes + line.text.length;
}

// A count that a division has made NaN or a fraction is no reason to fail a job.
function asCount(value: number): bigint {
  return BigInt(Math.min(Math.max(Math.round(Number(value)) || 0, 0), Number.MAX_SAFE_INTEGER));
}
