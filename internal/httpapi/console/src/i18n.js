import en from "./locales/en.js";
import zh from "./locales/zh.js";

const locales = { en, zh };

/** The first of the browser's languages that has a translation. */
export const language = navigator.languages.map((tag) => tag.split("-")[0]).find((code) => code in locales) ?? "en";

/** The messages in that language. */
export const t = locales[language];

export const formatNumber = new Intl.NumberFormat(language).format;

/** Formats milliseconds with the two largest units, as in "3m 07s". */
export function formatDuration(ms) {
  const { day, hour, minute, second } = t.units;
  const s = Math.max(0, Math.round(ms / 1000));
  const pair = (major, majorUnit, minor, minorUnit) =>
    `${Math.floor(major)}${majorUnit} ${String(Math.floor(minor)).padStart(2, "0")}${minorUnit}`;
  if (s < 60) return s + second;
  if (s < 3600) return pair(s / 60, minute, s % 60, second);
  if (s < 86400) return pair(s / 3600, hour, (s / 60) % 60, minute);
  return pair(s / 86400, day, (s / 3600) % 24, hour);
}

/** Like formatDuration, but keeps fractions of a short time, as in "250ms" and "1.2s". */
export function formatMeasured(ms) {
  if (ms < 1000) return formatNumber(Number(ms.toPrecision(3))) + t.units.millisecond;
  if (ms < 10_000) return formatNumber(Math.round(ms / 100) / 10) + t.units.second;
  return formatDuration(ms);
}

/** Formats a timestamp as the local time of day. */
export const formatTime = new Intl.DateTimeFormat(language, { timeStyle: "medium", hourCycle: "h23" }).format;

/** Like formatTime, but with the date. */
export const formatMoment = new Intl.DateTimeFormat(language, {
  dateStyle: "medium",
  timeStyle: "medium",
  hourCycle: "h23",
}).format;

/** Stands for a value that is absent or unknown. */
export const NONE = "–";
