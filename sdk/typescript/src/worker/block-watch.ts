// Runs in the session's thread, and looks after the jobs while the main thread cannot.
//
// The engine counts a timeout from the lease. So once the main thread is blocked, the jobs that have not begun go back. Those that
// have begun stay, however long the block lasts, unless the engine takes away the very job that blocks. That one has then used its
// attempt, so it cannot go from worker to worker for ever. The time limits of the other jobs say nothing about the block.
import { writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { HeldLease } from "../gen/heddle/v1/worker_pb.js";
import { leaseKey } from "../values/keys.js";
import { type LeaseBoard, type ListedLease, stages } from "./lease-board.js";
import { notBegunText, pulseMs } from "./session-messages.js";

// These count looks and not time, so that a process which was suspended as a whole does not seem blocked.
const looksUntilBlocked = 1000 / pulseMs;
const looksUntilWarning = 60_000 / pulseMs;
const looksAfterLoss = 5000 / pulseMs;

const maxReleaseTries = 20;

const givenUpText = "a handler blocked the worker's event loop past a time limit, so the worker abandoned its jobs";

/** What the watch needs of the session. None of the methods throws. */
export interface WatchedSession {
  readonly board: LeaseBoard;
  readonly isGone: boolean;
  /** Lets the heartbeats name these leases and the board's closed polls, and sends one now. */
  announce(held: HeldLease[]): Promise<void>;
  /** Gives jobs back without using an attempt, and reports whether an engine has answered. */
  release(leases: ListedLease[], why: string): Promise<boolean>;
  /** Ends the session. Unless it is closed, it expires. */
  end(why: string, shouldClose: boolean): Promise<void>;
}

/** Watches the main thread for one session. */
export class BlockWatch {
  #lastBeat = -1;
  #silentLooks = 0;
  /** The rows of the jobs that had begun before the block, by the keys of their leases. */
  #begunRows = new Map<string, number>();
  readonly #lostRows = new Set<number>();
  /** So many looks have found the main thread in a job that the engine has taken away. */
  #overdueLooks = 0;

  constructor(
    private readonly session: WatchedSession,
    private readonly pulse: Int32Array,
  ) {}

  get isBlocked(): boolean {
    return this.#silentLooks >= looksUntilBlocked;
  }

  /** Returns when the session is gone. */
  async run(): Promise<void> {
    for (; !this.session.isGone; await sleep(pulseMs)) await this.look();
  }

  /** Looks at the main thread once, and does what is due. */
  async look(): Promise<void> {
    const beat = Atomics.load(this.pulse, 0);
    this.#silentLooks = beat === this.#lastBeat ? this.#silentLooks + 1 : 0;
    this.#lastBeat = beat;
    if (!this.isBlocked) return this.#forgetBlock();
    if (this.#silentLooks === looksUntilBlocked) await this.#releaseWaiting();
    if (this.#silentLooks === looksUntilWarning) writeLine("WARN", "the worker's event loop has been blocked for a minute; it keeps its jobs");
    if (this.#lostRows.has(this.session.board.runningRow)) this.#overdueLooks++;
    if (this.#overdueLooks === looksAfterLoss) await this.#giveUp();
  }

  /** Notes the leases that the engine has taken away. */
  noteLost(keys: string[]): void {
    for (const key of keys) {
      const row = this.#begunRows.get(key);
      if (row !== undefined) this.#lostRows.add(row);
    }
  }

  #forgetBlock(): void {
    this.#begunRows.clear();
    this.#lostRows.clear();
    this.#overdueLooks = 0;
  }

  async #releaseWaiting(): Promise<void> {
    const listed = await this.#closePolls();
    if (!listed) return;
    const begun = listed.filter(({ stage }) => stage === stages.begun);
    this.#begunRows = new Map(begun.map(({ held, row }) => [leaseKey(held), row]));
    const waiting = listed.filter(({ stage }) => stage === stages.taken);
    if (waiting.length === 0 || (await this.session.release(waiting, notBegunText))) return;
    // The engine also takes back what the heartbeats leave out, but charges a job to which that happens five times.
    await this.session.announce(listed.filter(({ stage }) => stage !== stages.taken).map(({ held }) => held));
  }

  async #giveUp(): Promise<void> {
    writeLine("ERROR", `${givenUpText}; it resumes if the handler returns, and until then only SIGKILL can stop it`);
    const listed = await this.#closePolls();
    const isReleased = listed !== undefined && (await this.#releasePatiently(listed));
    await this.session.end(givenUpText, isReleased);
  }

  // Jobs that are not released use an attempt when the session expires.
  async #releasePatiently(listed: ListedLease[]): Promise<boolean> {
    for (let tries = 0; tries < maxReleaseTries && !this.session.isGone; tries++) {
      if (await this.session.release(listed, givenUpText)) return true;
      await sleep(pulseMs);
    }
    return false;
  }

  // This comes before each release, since an open poll would get the same jobs again.
  async #closePolls(): Promise<ListedLease[] | undefined> {
    const listed = this.session.board.takeWaiting();
    if (listed) await this.session.announce(listed.map(({ held }) => held));
    return listed;
  }
}

// The worker's logger and the console both need the main thread.
function writeLine(level: string, text: string): void {
  try {
    writeSync(2, `${new Date().toISOString()} ${level} ${text}\n`);
  } catch {
    // Standard error is closed or full. The jobs' own errors say the same.
  }
}
