import { AsyncLocalStorage } from "node:async_hooks";
import type { Context } from "./context.js";
import { warn } from "./errors.js";
import type { AcquireOptions } from "./options.js";
import type { Permit } from "./permit.js";

/** A call of `withPermit` that has its permit. */
export interface Block {
  context: Context;
  permit: Permit;
  permits: number;
  /** The most permits that can be in use while this one is held, as far as we know. */
  limit: number;
}

/**
 * A block is tracked only if this many like it exhaust the semaphore. Before Node.js 24, an AsyncLocalStorage that is in
 * use slows every promise of the process.
 */
const MAX_DEPTH = 4;

/** The blocks that enclose the current code. Some may have ended since. */
const enclosing = new AsyncLocalStorage<readonly Block[]>();

function heldBlocks(): Block[] {
  return (enclosing.getStore() ?? []).filter(({ permit }) => permit.granted && permit.remainingMs > 0);
}

/** Runs the work of a block. */
export function runInBlock<T>(block: Block, work: () => T): T {
  if (block.permits * MAX_DEPTH < block.limit) return work();
  return enclosing.run([...heldBlocks(), block], work);
}

/** Warns, once for each place, if the enclosing blocks leave no room for a request that may wait. */
export function warnIfSelfWait(context: Context, name: string, options: AcquireOptions): void {
  if (options.waitMs === 0) return;

  let needed = options.permits ?? 1;
  for (const block of heldBlocks()) {
    if (block.context !== context || block.permit.name !== name) continue;
    needed += block.permits;
    if (needed <= block.limit) continue;

    // The stack follows the awaits, so it leads through the enclosing block too.
    const places = String(new Error("it waits here").stack);
    if (!context.warned.has(places)) warn(`a task waits for permits of "${name}" that it holds itself\n${places}`);
    context.warned.add(places);
    return;
  }
}
