// The real functions for file descriptors. An application's tests may fake them, and reading or closing a fake's
// descriptor can hang or abort the process.
import * as importedFs from "node:fs";

// These are copies, because some fakes replace the functions in the module. Jest and Vitest can also replace the whole
// import, but not the result of getBuiltinModule, which Node has had since 20.16 and 22.3.
export const { closeSync, openSync, readSync } = process.getBuiltinModule?.("node:fs") ?? importedFs;
