// What the produce form begins with: nothing, or a record that is to be edited and sent.
import { request } from '../lib/api.js';
import { asText, decode, encode, hex, indented } from '../lib/bytes.js';
import { pair } from '../lib/forms.js';
import { partitionPath } from '../lib/router.js';
import { schemaRoute } from './schema.js';

/**
 * A key or value in the form. kept has a copied record's bytes, until the user changes the part.
 * @typedef {{text: string, format: string, subject: string, message: string, kept?: Api.Bytes}} Part
 */
/** @typedef {{key: Part, value: Part, tombstone: boolean, headers: Api.LogRecord['headers'], partition?: number, offset?: number}} Draft */

/** @param {string} topic @param {string} of key or value @returns {Part} */
const emptyPart = (topic, of) => ({ text: '', format: 'text', subject: `${topic}-${of}`, message: '' });

/** A part whose subject exists begins with its schema. @param {string} topic @param {string[]} subjects @returns {Draft} */
export function emptyDraft(topic, subjects) {
  const [key, value] = [emptyPart(topic, 'key'), emptyPart(topic, 'value')]
    .map((part) => subjects.includes(part.subject) ? { ...part, format: 'schema' } : part);
  return { key, value, tombstone: false, headers: [] };
}

/** Returns null unless a field of the form gives the same bytes back. @param {string} base64 @param {boolean} lines it may have several */
function editable(base64, lines) {
  const text = asText(decode(base64));
  return text !== null && encode(text) === base64 && !(lines ? /\r/ : /[\r\n]/).test(text) ? text : null;
}

/** @param {string} topic @param {string} position @param {string} of @param {Api.Bytes} base64 @param {Api.Decoded} [decoded] @returns {Promise<Part>} */
async function partOf(topic, position, of, base64, decoded) {
  const part = { ...emptyPart(topic, of), kept: base64 };
  if (decoded?.json && (decoded.message || ['avro', 'json-schema'].includes(decoded.format))) {
    const { subjects } = /** @type {Api.Schema} */ (await request('GET', schemaRoute(topic, position, of)));
    const subject = subjects.includes(part.subject) ? part.subject : subjects[0] ?? part.subject;
    return { ...part, format: 'schema', subject, message: decoded.message ?? '', text: of === 'key' ? decoded.json : indented(decoded.json) };
  }
  const text = editable(base64 ?? '', of === 'value');
  return text === null ? { ...part, format: 'hex', text: hex(decode(base64 ?? '')) } : { ...part, text };
}

/** @param {string} topic @param {string} position partition:offset @returns {Promise<Draft>} */
export async function draftOf(topic, position) {
  const [partition, offset] = position.split(':').map(Number);
  /** @type {Api.LogRecord} */
  const r = await request('GET', `${partitionPath(topic, partition)}/records/${offset}`);
  const [key, value] = await Promise.all([partOf(topic, position, 'key', r.key, r.decodedKey), partOf(topic, position, 'value', r.value, r.decodedValue)]);
  return { key, value, tombstone: r.value === null, headers: r.headers, partition, offset };
}

/** @param {Api.LogRecord['headers'][0]} header */
export const headerLine = ({ key, value }) => `${key.replace(/[\r\n]/g, ' ')}=${editable(value ?? '', false) ?? `(bytes ${hex(decode(value ?? ''))})`}`;

/** A line that the user has not changed keeps its header's bytes. @param {string} text @param {Draft} draft */
export function headersOf(text, { headers }) {
  const left = [...headers];
  return text.split(/\r?\n/).flatMap((line) => {
    const at = left.findIndex((header) => headerLine(header) === line);
    if (at >= 0) return left.splice(at, 1);
    if (!line.trim()) return [];
    const [key, value] = pair(line);
    return { key, value: encode(value) };
  });
}
