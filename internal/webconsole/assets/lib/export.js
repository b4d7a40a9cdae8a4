// The files that a search is exported to.
import { decode } from './bytes.js';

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

/**
 * A file that is being collected.
 * @typedef {object} ExportFile
 * @property {Record<string, string>} params what it needs of the API
 * @property {(r: Api.LogRecord) => void} add
 * @property {() => number} size in characters
 * @property {(reversed: boolean) => string[]} lines
 */

/** @param {string} topic @returns {ExportFile} */
function jsonFile(topic) {
  /** @type {string[]} */
  const lines = [];
  let characters = 0;
  return {
    params: {},
    add(r) {
      const line = jsonLine(topic, r);
      lines.push(line);
      characters += line.length;
    },
    size: () => characters,
    lines: (reversed) => reversed ? lines.toReversed() : lines,
  };
}

/** The node formats the cells, as it does for `quire consume --csv`. This only puts them into columns. @returns {ExportFile} */
function csvFile() {
  /** @type {Map<string, string>[]} */
  const rows = [];
  /** @type {Set<string>} */
  const columns = new Set();
  let characters = 0;
  return {
    params: { cells: 'true' },
    add(r) {
      if (!r.cells) throw new Error(`Nothing was exported: offset ${r.offset} of partition ${r.partition} is too large for CSV, or its broker is of an older release`);
      rows.push(new Map(r.cells.map((cell) => [cell.column, cell.text])));
      for (const cell of r.cells) {
        columns.add(cell.column);
        characters += cell.text.length;
      }
    },
    size: () => characters + rows.length * columns.size,
    lines(reversed) {
      const names = [...columns];
      const lines = (reversed ? rows.toReversed() : rows).map((row) => `${names.map((name) => row.get(name) ?? '').join(',')}\r\n`);
      return [`\uFEFF${names.join(',')}\r\n`, ...lines];
    },
  };
}

/** @type {Record<string, (topic: string) => ExportFile>} by the file's extension */
export const exportFormats = { jsonl: jsonFile, csv: csvFile };

/** @param {BlobPart[]} parts @param {string} name */
export function download(parts, name) {
  const href = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  URL.revokeObjectURL(href);
}
