// Since TypeScript 6, a project no longer loads the types of Node.js unless something asks for them.
/// <reference types="node" preserve="true" />

export type {
  CreateOptions,
  GroupOptions,
  Holder,
  Info,
  PauseOptions,
  Rate,
  Settings,
  Usage,
  Waiter,
  WaitReason,
} from "./admin.js";
export { Client } from "./client.js";
export {
  NoPermitError,
  OutOfMemoryError,
  PermitLostError,
  QueueFullError,
  SemserverError,
  ServerError,
  UnavailableError,
} from "./errors.js";
export type { SlotRange } from "./handle.js";
export type { ClientOptions } from "./options.js";
export type { AcquireOptions, Permit } from "./permit.js";
