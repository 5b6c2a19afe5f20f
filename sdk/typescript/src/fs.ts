// The real functions for file descriptors. An application's tests may fake them, and reading or closing a fake's
// descriptor can hang or abort the process.

// These are copies, because some fakes replace the functions in the module. Jest and Vitest can also replace the whole
// import, but not the result of getBuiltinModule.
export const { closeSync, openSync, readSync } = process.getBuiltinModule("node:fs");
