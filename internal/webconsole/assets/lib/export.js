// The files that a search is exported to.
import { asText, decode } from './bytes.js';

/** @param {Api.Bytes} base64 @returns {string | null} null unless it is UTF-8 */
function exactText(base64) {
  try {
    return base64 === null ? null : new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(decode(base64));
  } catch {
    return null;
  }
}

/** @param {string} name @param {Api.Bytes} base64 */
function bytesField(name, base64) {
  const text = exactText(base64);
  return text === null && base64 !== null ? { [name]: null, [`${name}Base64`]: base64 } : { [name]: text };
}

/** The line of `quire consume --json`, which `quire produce --json` reads. @param {string} topic @param {Api.LogRecord} r */
function jsonLine(topic, r) {
  const { partition, offset, timestamp } = r;
  const headers = r.headers.map((h) => ({ key: h.key, ...bytesField('value', h.value) }));
  const own = JSON.stringify({ topic, partition, offset, timestamp, ...bytesField('key', r.key), ...bytesField('value', r.value), headers, transaction: r.transaction });
  // Parsing the decoded JSON would round its numbers. Line breaks can only be between its tokens.
  const decoded = Object.entries({ decodedKey: r.decodedKey?.json, decodedValue: r.decodedValue?.json }).map(([name, json]) => json ? `,"${name}":${json.replace(/[\r\n]/g, '')}` : '');
  return `${own.slice(0, -1)}${decoded.join('')}}\n`;
}

/** A spreadsheet would run a cell that begins like a formula, quoted or not. @param {string} text */
const cell = (text) => `"${(/^[\s\uFEFF]*[=+\-@＝＋－＠]|^[\t\r\n]/.test(text) ? `'${text}` : text).replaceAll('"', '""')}"`;

/** @param {Api.Bytes} base64 @param {Api.Decoded} [decoded] */
const readable = (base64, decoded) => decoded?.json ?? (base64 === null ? '' : asText(decode(base64)) ?? `base64:${base64}`);

/** @param {string} _topic @param {Api.LogRecord} r */
function csvLine(_topic, r) {
  const headers = r.headers.map((h) => `${h.key}=${readable(h.value)}`).join('\n');
  const time = new Date(r.timestamp);
  const texts = [r.timestamp < 0 || isNaN(time.getTime()) ? '' : time.toISOString(), readable(r.key, r.decodedKey), readable(r.value, r.decodedValue), headers, r.transaction ?? ''];
  return `${[r.partition, r.offset, ...texts.map(cell)].join(',')}\r\n`;
}

/** @type {Record<string, {head: string, line: (topic: string, r: Api.LogRecord) => string}>} by the file's extension */
export const exportFormats = {
  jsonl: { head: '', line: jsonLine },
  csv: { head: '\uFEFFpartition,offset,timestamp,key,value,headers,transaction\r\n', line: csvLine },
};

/** @param {BlobPart[]} parts @param {string} name */
export function download(parts, name) {
  const href = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  URL.revokeObjectURL(href);
}
