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

  /** Returns the engine to try after this one. It skips those that are avoided, unless all are. */
  next(engine: Engine): Engine {
    const start = this.#known.indexOf(engine) + 1;
    const inTurn = [...this.#known.slice(start), ...this.#known.slice(0, start)];
    return inTurn.find((each) => !each.isAvoided) ?? inTurn[0]!;
  }

  /** Makes the next engine the current one, unless another call has already switched away from this one. */
  switchFrom(engine: Engine): void {
    if (this.current === engine) this.current = this.next(engine);
  }

  /** Avoids the engine that a failed call has not reached: this one, or the leader to which it has passed the call on. */
  avoidUnreached(engine: Engine, error: unknown): void {
    if (!isEngineError(error)) {
      engine.avoid(error);
    } else if (error instanceof ConnectError && error.metadata.has("Heddle-Doubt")) {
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
