import type { FailOpen } from "./failopen.js";
import type { Failover } from "./failover.js";
import type { Lifetime } from "./lifetime.js";
import type { Waits } from "./waits.js";

/** The parts of a client that its acquisitions and permits share. */
export interface Context {
  readonly failover: Failover;
  readonly waits: Waits;
  readonly failOpen: FailOpen;
  readonly lifetime: Lifetime;
  /** The keys of the warnings that are emitted only once. */
  readonly warned: Set<string>;
}
