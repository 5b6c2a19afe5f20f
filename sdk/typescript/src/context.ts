import type { FailOpen } from "./failopen.js";
import type { Failover } from "./failover.js";
import type { KeptReleases } from "./keptreleases.js";
import type { Lifetime } from "./lifetime.js";
import type { Waits } from "./waits.js";

/** The parts of a client that its acquisitions and permits share. */
export interface Context {
  readonly failover: Failover;
  readonly keptReleases: KeptReleases;
  readonly waits: Waits;
  readonly failOpen: FailOpen;
  readonly lifetime: Lifetime;
  /** The pairs of capacities for which the client has warned that it is overruled. */
  readonly overruled: Set<string>;
}
