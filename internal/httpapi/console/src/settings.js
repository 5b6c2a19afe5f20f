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
const DURATION_PART = /(\d+(?:\.\d+)?)(ms|s|m|h)\s*/g;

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
export function parseDuration(text, field) {
  if (text === "0") return 0;
  if (/^[\d.]* ?d(ays?)?(\d|\b)/.test(text)) throw new InputError(t.noDays, field);
  let ms = 0;
  for (const [, amount, unit] of text.matchAll(DURATION_PART)) ms += amount * UNITS[unit];

  // A positive time must not round to 0, which would switch the setting off.
  const valid = text !== "" && text.replace(DURATION_PART, "") === "" && (ms === 0 || ms >= 1);
  if (!valid || ms > Number.MAX_SAFE_INTEGER) throw new InputError(t.invalidDuration, field);
  return Math.round(ms);
}

function parseCount(text, field) {
  // Commas may only separate thousands, as the console prints them. "1,5" could mean one and a half.
  if (/^[1-9]\d{0,2}(,\d{3})+$/.test(text)) text = text.replaceAll(",", "");
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(Number(text))) throw new InputError(t.invalidCount, field);
  return Number(text);
}

// A setting converts one or two inputs. toForm returns their texts, given a semaphore or a group. toBody returns the
// members of a request, given the texts. An empty text switches the setting off, unless the setting says otherwise.

const scalar = (name, format, parse) => ({
  inputs: [name],
  toForm: (owner) => ({ [name]: owner[name] > 0 ? format(owner[name]) : "" }),
  toBody: (form) => ({ [name]: parse(form[name] || "0", name) }),
});
const count = (name) => scalar(name, String, parseCount);
const duration = (name) => scalar(name, durationText, parseDuration);

/** A number for which 0 is a value of its own. read returns its value, or -1 if the input should be empty. */
const exactCount = (name, read) => ({
  inputs: [name],
  toForm: (owner) => ({ [name]: read(owner) >= 0 ? String(read(owner)) : "" }),
  toBody: (form) => ({ [name]: parseCount(form[name], name) }),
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
      if (form[name] === "" || form[name] === "0") {
        if (form[burst]) throw new InputError(t.burstAlone, burst);
        return { [name]: 0, [period]: 0 };
      }
      const [, amount, time] = form[name].match(/^([\d,]+)\s*\/\s*(.+)$/) ?? [];
      if (!amount) throw new InputError(t.invalidRate, name);
      return {
        [name]: parseCount(amount, name),
        [period]: parseDuration(time in UNITS ? `1${time}` : time, name),
        // Without a burst, the server would keep the one that the user has just cleared.
        [burst]: form[burst] ? parseCount(form[burst], burst) : defaultBurst(parseCount(amount, name)),
      };
    },
  };
}

const rateBurst = () => 1;
const budgetBurst = (amount) => Math.max(1, Math.floor(amount / 20));
const groupBudgetBurst = (amount) => amount;

/** The settings of a semaphore. Redis mode has no groups. */
export const semaphoreSettings = (mode) => [
  exactCount("capacity", (semaphore) => semaphore.capacity),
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
  exactCount("weight", (group) => (group.weight > 1 ? group.weight : -1)),
  bucket("rate", rateBurst, (group) => group.own_rate),
  bucket("budget", groupBudgetBurst, (group) => group.own_budget),
];

/** Rejects a default lease above the maximum. The server would too, but it does not know the form's fields. */
export function checkLeases(form) {
  const [lease, maximum] = ["lease_ms", "max_lease_ms"].map((name) => parseDuration(form[name].trim() || "0", name));
  if (maximum > 0 && lease > maximum) throw new InputError(t.leaseTooLong, "lease_ms");
}

/** Returns the texts of a form for a semaphore or a group. They are all empty for {}. */
export const toForm = (settings, owner) => Object.assign({}, ...settings.map((setting) => setting.toForm(owner)));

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
