import { checkString } from "./options.js";

/** Matches semserver:NAME:HOLDER:TOKEN:SLOTS. sdk/README.md specifies that format for all libraries. */
const PATTERN = /^semserver:([^:]+):([^:]+):(\d{1,16}):(\d{1,16}-\d{1,16}(?:,\d{1,16}-\d{1,16})*)?$/;

/** Consecutive slots, including both ends. */
export type SlotRange = readonly [first: number, last: number];

/** What another process needs to know about a detached grant. */
export interface Handle {
  name: string;
  holder: string;
  /** 0 for work that has failed open. */
  token: number;
  slots: readonly SlotRange[];
}

/** Returns a handle as a string. */
export function formatHandle({ name, holder, token, slots }: Handle): string {
  const ranges = slots.map((range) => range.join("-")).join(",");
  return `semserver:${encodeURIComponent(name)}:${encodeURIComponent(holder)}:${token}:${ranges}`;
}

/** Undoes `formatHandle`. Throws `TypeError` or `RangeError`. */
export function parseHandle(text: string): Handle {
  checkString("handle", text);
  const [, name, holder, token, ranges = ""] = PATTERN.exec(text) ?? [];
  if (!name || !holder) throw new TypeError(`"${text.slice(0, 100)}" is not the handle of a detached permit`);

  const slots = [...ranges.matchAll(/(\d+)-(\d+)/g)].map(([, first, last]) => [Number(first), Number(last)] as const);
  return { name: decode(name), holder: decode(holder), token: Number(token), slots };
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text.replaceAll("+", " "));
  } catch (cause) {
    throw new TypeError("the handle has an invalid escape", { cause });
  }
}
