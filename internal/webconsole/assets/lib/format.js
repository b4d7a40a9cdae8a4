export const unknown = '–';

/** @param {number | undefined} n negative: unknown */
export const count = (n) => n === undefined || n < 0 ? unknown : n.toLocaleString('en-US');

/** @param {number} n @param {string} one */
export const plural = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;

/** @template T @param {T[]} items @param {(item: T) => number} value */
export const sum = (items, value) => items.reduce((total, item) => total + value(item), 0);

/** As units.FormatSize writes it: 812 B, 1.5 KiB. @param {number | undefined} bytes */
export function size(bytes) {
  if (bytes === undefined || bytes < 0) return unknown;
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1) * 1024 / 1023.95) / 10), 4); // never 1024.0
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

const timeUnits = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 };

/** As units.FormatAge writes it, and the config fields read it: 1h6m, 2d12h, 5s. @param {number | undefined} ms negative: no limit */
export function duration(ms) {
  if (ms === undefined) return unknown;
  if (ms < 0 || ms > 1e15) return 'unlimited';
  const { d, h, m, s } = timeUnits;
  const step = ms >= 1000 * d ? d : ms >= d ? h : ms >= h ? m : ms >= s ? s : 1;
  let rest = Math.round(ms / step) * step;
  return Object.entries(timeUnits).map(([unit, length]) => {
    const n = Math.floor(rest / length);
    rest -= n * length;
    return n ? `${n}${unit}` : '';
  }).join('') || '0s';
}

/** @param {number} ms */
export const relative = (ms, now = Date.now()) => Math.abs(ms - now) < 1000 ? 'just now' : ms < now ? `${duration(now - ms)} ago` : `in ${duration(ms - now)}`;

/** The local time as a datetime-local input takes it, or '' if ms is no date. @param {number} ms */
export function localTime(ms) {
  const shifted = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  return Number.isNaN(shifted.getTime()) ? '' : shifted.toISOString().slice(0, -1);
}

/** @param {number} ms */
export const time = (ms) => ms < 0 ? unknown : localTime(ms).replace('T', ' ') || String(ms);

/** Capitalizes a message of the node, unless it starts with a name. @param {string} text */
export const sentence = (text) => text.replace(/^(?!quire )[a-z](?=[a-z]* )/, (first) => first.toUpperCase()).replace(/\.?$/, '.');

/** @param {number} part @param {number} whole */
export const percent = (part, whole) => `${whole > 0 ? Math.min(Math.max(100 * part / whole, 0), 100) : 0}%`;

// Characters that have no glyph, or that reorder the text around them. Tabs and line breaks stay.
// So does a joiner after an emoji or a letter of a script that needs one, such as Persian.
const invisible = /(?![\t\n\r])(?!(?<=[^\p{Script=Latin}\p{ASCII}\p{Cf}])\p{Join_Control})[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\u115f\u1160\u3164\uffa0]/gu;

/** Writes invisible characters as JSON's escapes, so that a text reads as it is stored. @param {string} text */
export const escaped = (text) => text.replace(invisible, (found) => found.split('').map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`).join(''));
