// Converts settings between the API's numbers and the text of a form, which has the syntax of semctl's flags.
import { formatNumber, t } from "./i18n.js";

/** A mistake in a form. field is the name of the input that has it, if there is one. */
export class InputError extends Error {
  constructor(message, field) {
    super(message);
    this.field = field;
  }
}

const UNITS = { h: 3_600_000, m: 60_000, s: 1000, ms: 1 };
const DAY = 24 * UNITS.h;
const INPUT_UNITS = { ...UNITS, d: DAY, min: UNITS.m };
const DURATION_PART = /(\d+(?:\.\d+)?)(ms|min|s|m|h|d)\s*/g;

// The fixed limits of the protocol. The server checks them too, but its errors do not know the form's fields.
const MAX_NAME_BYTES = 1024;
const MAX_REDIS_CAPACITY = 100_000;
const MAX_WEIGHT = 100;
const MAX_AMOUNT = 1_000_000_000_000;
const MAX_DAYS = 100 * 365;
const MAX_PERIOD_DAYS = 31;

/** Formats milliseconds exactly, as in "1m30s". */
export function durationText(ms) {
  let text = "";
  for (const [unit, length] of Object.entries(UNITS)) {
    if (ms >= length) text += Math.floor(ms / length) + unit;
    ms %= length;
  }
  return text || "0s";
}

/** Formats a bucket, such as the "rate", of a semaphore or a group, as in "950/1m". */
export const bucketText = (owner, name, format = formatNumber) =>
  `${format(owner[name])}/${durationText(owner[`${name}_period_ms`])}`;

/** Like bucketText, but with the burst, which decides how much can be spent at once. */
export const bucketWithBurst = (owner, name) => t.withBurst(bucketText(owner, name), owner[`${name}_burst`]);

/** Returns the milliseconds of a text such as "1m30s". */
export function parseDuration(text, field, maxDays = MAX_DAYS) {
  if (text === "0") return 0;
  let ms = 0;
  for (const [, amount, unit] of text.matchAll(DURATION_PART)) ms += amount * INPUT_UNITS[unit];

  // A positive time must not round to 0, which would switch the setting off.
  const valid = text !== "" && text.replace(DURATION_PART, "") === "" && (ms === 0 || ms >= 1);
  if (!valid) throw new InputError(t.invalidDuration, field);
  if (ms > maxDays * DAY) throw new InputError(t.timeTooLong(maxDays), field);
  return Math.round(ms);
}

function parseCount(text, field, min = 0, max = Number.MAX_SAFE_INTEGER) {
  // Commas may only separate thousands, as the console prints them. "1,5" could mean one and a half.
  if (/^[1-9]\d{0,2}(,\d{3})+$/.test(text)) text = text.replaceAll(",", "");
  if (!/^\d+$/.test(text)) throw new InputError(t.invalidCount, field);
  const count = Number(text);
  if (count < min || count > max) throw new InputError(t.outOfRange(min, max), field);
  return count;
}

/** Returns the name of a semaphore or a group. */
export function parseName(text, field) {
  const name = text.trim();
  if (name === "") throw new InputError(t.required, field);
  if (new TextEncoder().encode(name).length > MAX_NAME_BYTES)
    throw new InputError(t.nameTooLong(MAX_NAME_BYTES), field);
  return name;
}

const isOff = (text) => ["", "0", "none"].includes(text);

// A setting converts one or two inputs. toForm returns their texts, given a semaphore or a group. toBody returns the
// members of a request, given the texts. An empty text switches the setting off, unless the setting says otherwise.

const scalar = (name, format, parse) => ({
  inputs: [name],
  toForm: (owner) => ({ [name]: owner[name] > 0 ? format(owner[name]) : "" }),
  toBody: (form) => ({ [name]: isOff(form[name]) ? 0 : parse(form[name], name) }),
});
const count = (name) => scalar(name, String, parseCount);
const duration = (name) => scalar(name, durationText, parseDuration);

/** A number for which 0 is a value of its own. read returns its value, or -1 if the input should be empty. */
const exactCount = (name, read, min, max) => ({
  inputs: [name],
  toForm: (owner) => ({ [name]: read(owner) >= 0 ? String(read(owner)) : "" }),
  toBody: (form) => ({ [name]: parseCount(form[name], name, min, max) }),
});

/** A rate or a budget with its burst. read returns its amount, or -1 if the inputs should be empty. */
function bucket(name, defaultBurst, read = (owner) => owner[name]) {
  const period = `${name}_period_ms`;
  const burst = `${name}_burst`;
  return {
    inputs: [name, burst],
    toForm(owner) {
      const on = read(owner) > 0;
      // A default burst stays empty, so that it follows a new amount.
      const ownBurst = on && owner[burst] !== defaultBurst(owner[name]);
      return { [name]: on ? bucketText(owner, name, String) : "", [burst]: ownBurst ? String(owner[burst]) : "" };
    },
    toBody(form) {
      if (isOff(form[name])) {
        if (form[burst]) throw new InputError(t.burstAlone, burst);
        return { [name]: 0, [period]: 0 };
      }
      const [, amountText, time] = form[name].match(/^([\d,]+)\s*\/\s*(.+)$/) ?? [];
      if (!amountText) throw new InputError(t.invalidRate, name);
      if (Number(amountText) === 0) throw new InputError(t.zeroRate, name);
      const amount = parseCount(amountText, name, 1, MAX_AMOUNT);
      const ms = parseDuration(time in INPUT_UNITS ? `1${time}` : time, name, MAX_PERIOD_DAYS);
      if (ms === 0) throw new InputError(t.zeroRate, name);
      return {
        [name]: amount,
        [period]: ms,
        // Without a burst, the server would keep the one that the user has just cleared.
        [burst]: form[burst] ? parseCount(form[burst], burst, 1, MAX_AMOUNT) : defaultBurst(amount),
      };
    },
  };
}

const rateBurst = () => 1;
const budgetBurst = (amount) => Math.max(1, Math.floor(amount / 20));
const groupBudgetBurst = (amount) => amount;

/** The settings of a semaphore. Redis mode has no groups. */
export const semaphoreSettings = (mode) => [
  exactCount("capacity", (semaphore) => semaphore.capacity, 0, mode === "redis" ? MAX_REDIS_CAPACITY : undefined),
  duration("lease_ms"),
  duration("max_lease_ms"),
  duration("max_hold_ms"),
  duration("quarantine_ms"),
  duration("idle_ms"),
  ...(mode === "redis" ? [] : [count("group_limit")]),
  count("max_waiters"),
  bucket("rate", rateBurst),
  bucket("budget", budgetBurst),
  ...(mode === "redis" ? [] : [bucket("group_rate", rateBurst), bucket("group_budget", groupBudgetBurst)]),
];

export const GROUP_SETTINGS = [
  exactCount("limit", (group) => group.own_limit),
  exactCount("weight", (group) => (group.weight > 1 ? group.weight : -1), 1, MAX_WEIGHT),
  bucket("rate", rateBurst, (group) => group.own_rate),
  bucket("budget", groupBudgetBurst, (group) => group.own_budget),
];

/** Rejects a body that puts the default lease above the maximum. semaphore is {} for a new one. */
export function checkLeases(body, semaphore, serverMaximum) {
  if (body.lease_ms > serverMaximum) throw new InputError(t.leaseAboveServer(durationText(serverMaximum)), "lease_ms");
  const { lease_ms, max_lease_ms } = { ...semaphore, ...body };
  if (max_lease_ms > 0 && lease_ms > max_lease_ms) {
    throw body.lease_ms
      ? new InputError(t.leaseTooLong, "lease_ms")
      : new InputError(t.maxLeaseTooShort, "max_lease_ms");
  }
}

/** Returns the texts of a form for a semaphore or a group. They are all empty for {}. */
export const toForm = (settings, owner) => Object.assign({}, ...settings.map((setting) => setting.toForm(owner)));

/**
 * Returns the first texts of a form, with null for each input that an unconfirmed save may have changed. Such an input
 * counts as edited, even if it has its first text again.
 */
export function stillKnown(first, unconfirmed) {
  const isKnown = (name) => unconfirmed.every((form) => form[name].trim() === first[name]);
  return Object.fromEntries(Object.keys(first).map((name) => [name, isKnown(name) ? first[name] : null]));
}

/**
 * Returns the texts that the user has edited, and the current ones for all other inputs. A request can have to repeat
 * an input that was not edited, such as the rate of a new burst, and somebody else may have changed that meanwhile.
 */
export function merge(before, after, current) {
  const edited = Object.entries(after).filter(([name, text]) => text.trim() !== before[name]);
  return { ...current, ...Object.fromEntries(edited) };
}

/**
 * Returns a request with the settings whose texts differ between two forms. Sending the others would undo what
 * somebody else has changed in the meantime. It throws an InputError.
 */
export function changes(settings, before, after) {
  const body = {};
  for (const { inputs, toBody } of settings) {
    const texts = Object.fromEntries(inputs.map((name) => [name, after[name].trim()]));
    if (inputs.some((name) => texts[name] !== before[name])) Object.assign(body, toBody(texts));
  }
  return body;
}
