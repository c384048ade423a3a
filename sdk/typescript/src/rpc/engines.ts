import { ConnectError } from "@connectrpc/connect";
import { Engine, type WrapTransport } from "./engine.js";
import { isEngineError } from "./failures.js";
import { type ConnectionSettings, isEngineUrl } from "./settings.js";

export type { Engine };

/** The engines that a client knows, from its settings or from answers. Each of them takes any call. */
export class Engines {
  /** The engine for calls that need not go straight to the leader. */
  current: Engine;
  readonly #settings: ConnectionSettings;
  readonly #byAddress = new Map<string, Engine>();
  readonly #wrapTransport: WrapTransport | undefined;
  #known: Engine[];
  #membersHeader = "";

  constructor(settings: ConnectionSettings, wrapTransport?: WrapTransport) {
    this.#wrapTransport = wrapTransport;
    this.#settings = settings;
    this.#known = this.#configuredAnd([]);
    this.current = this.#known[0]!;
  }

  /** How many engines are known. */
  get count(): number {
    return this.#known.length;
  }

  /** Returns the engine at an address. */
  byAddress(address: string): Engine {
    address = address.replace(/\/+$/, "");
    const engine = this.#byAddress.get(address) ?? new Engine(address, this.#settings, this.#wrapTransport);
    this.#byAddress.set(address, engine);
    return engine;
  }

  /**
   * Returns the engine to try after this one. The engines take turns, those that are configured or have responded first.
   * It skips those that are avoided, unless all are.
   *
   * A learned address may be one that only a proxy can reach, and each try there uses up seconds of a worker's session.
   * So one that has only ever been silent is not tried while it is avoided, and is followed by a preferred engine.
   */
  next(engine: Engine): Engine {
    const list = this.#configuredAnd(this.#known.filter((each) => each.hasResponded).map((each) => each.address));
    const unproven = this.#known.filter((each) => !list.includes(each));
    const seemsUnreachable = (each: Engine) => each.wasSilent && each.isAvoided && unproven.includes(each);
    if (!seemsUnreachable(engine)) list.push(...unproven.filter((each) => !seemsUnreachable(each)));
    const start = list.indexOf(engine) + 1;
    const inTurn = [...list.slice(start), ...list.slice(0, start)];
    return inTurn.find((each) => !each.isAvoided) ?? inTurn[0]!;
  }

  /** Makes the next engine the current one, unless another call has already switched away from this one. */
  switchFrom(engine: Engine): void {
    if (this.current === engine) this.current = this.next(engine);
  }

  /** Avoids the engine that a failed call has not reached: this one, or the leader to which it has passed the call on. */
  avoidUnreached(engine: Engine, error: unknown): void {
    if (!isEngineError(error)) return engine.avoid(error);
    engine.hasResponded = true;
    if (error instanceof ConnectError && error.metadata.has("Heddle-Doubt")) {
      this.usableLeader(error.metadata.get("Heddle-Leader"))?.avoid(error);
    }
  }

  /** Learns the members of the cluster from the headers of an answer. */
  learnMembers(headers: Headers): void {
    const members = headers.get("Heddle-Members");
    if (!members || members === this.#membersHeader) return;
    this.#membersHeader = members;
    this.#known = this.#configuredAnd(members.split(",").filter((address) => this.#isTrusted(address)));
  }

  /** Makes the engine that has answered a worker's heartbeat the current one, and returns it. The settings need not name it. */
  adopt(address: string): Engine {
    this.#known = this.#configuredAnd([address]);
    this.current = this.byAddress(address);
    this.current.hasResponded = true;
    return this.current;
  }

  /** Returns the engine that an answer names as the leader, unless it is avoided or its address is not trusted. */
  usableLeader(address: string | null | undefined): Engine | undefined {
    const leader = address && this.#isTrusted(address) ? this.byAddress(address) : undefined;
    return leader?.isAvoided ? undefined : leader;
  }

  /** Closes the connections that no call is using. */
  closeIdle(): void {
    for (const engine of this.#byAddress.values()) engine.closeIdle();
  }

  #configuredAnd(learned: string[]): Engine[] {
    return [...new Set([...this.#settings.addresses, ...learned].map((address) => this.byAddress(address)))];
  }

  // A client that was set up for TLS must never send its token in clear text.
  #isTrusted(address: string): boolean {
    const usesTls = (url: string) => url.startsWith("https:");
    return isEngineUrl(address) && (usesTls(address) || !this.#settings.addresses.some(usesTls));
  }
}
