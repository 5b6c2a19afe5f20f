export { Client } from "./client.js";
export * from "./errors.js";
export type { AcquireOptions, ClientOptions } from "./options.js";
export type { Permit } from "./permit.js";
