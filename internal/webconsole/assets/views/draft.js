// What the produce form begins with: nothing, a record that is to be edited and sent, or what the user has left unsent.
import { access } from '../lib/access.js';
import { request } from '../lib/api.js';
import { asText, decode, encode, hex, indented } from '../lib/bytes.js';
import { pair } from '../lib/forms.js';
import { partitionPath } from '../lib/router.js';
import { askBeforeUnload } from '../lib/unsent.js';
import { schemaRoute } from './schema.js';

/**
 * A key or value in the form. kept has a copied record's bytes, until the user changes the part, and schemaId is their schema.
 * @typedef {{text: string, format: string, subject: string, message: string, kept?: Api.Bytes, schemaId?: number}} Part
 */
/** @typedef {{partition: number, offset: number, headers: Api.LogRecord['headers']}} Original */
/** @typedef {{key: Part, value: Part, tombstone: boolean, headers: string, partition: string, original?: Original}} Draft */

/** The drafts that were typed and not written. They are only in memory, because records can be confidential. @type {Map<string, Draft>} */
const unsent = new Map();
askBeforeUnload(() => unsent.size > 0);

/** @param {Api.Topic} topic */
const unsentKey = ({ id }) => `${id} ${access.session?.user}`;

/** @param {Api.Topic} topic */
export const unsentDraft = (topic) => unsent.get(unsentKey(topic));

/** @param {Api.Topic} topic @param {Draft} draft */
export const keepDraft = (topic, draft) => unsent.set(unsentKey(topic), draft);

/** @param {Api.Topic} topic */
export const forgetDraft = (topic) => unsent.delete(unsentKey(topic));

/** @param {string} topic @param {string} of key or value @returns {Part} */
const emptyPart = (topic, of) => ({ text: '', format: 'text', subject: `${topic}-${of}`, message: '' });

/** A part whose subject exists begins with its schema. @param {string} topic @param {string[]} subjects @returns {Draft} */
export function emptyDraft(topic, subjects) {
  const [key, value] = [emptyPart(topic, 'key'), emptyPart(topic, 'value')]
    .map((part) => subjects.includes(part.subject) ? { ...part, format: 'schema' } : part);
  return { key, value, tombstone: false, headers: '', partition: '' };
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
    return { ...part, format: 'schema', schemaId: decoded.schemaId, subject, message: decoded.message ?? '', text: of === 'key' ? decoded.json : indented(decoded.json) };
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
  return { key, value, tombstone: r.value === null, headers: r.headers.map(headerLine).join('\n'), partition: '', original: { partition, offset, headers: r.headers } };
}

/** @param {Api.LogRecord['headers'][0]} header */
const headerLine = ({ key, value }) => `${key.replace(/[\r\n]/g, ' ')}=${editable(value ?? '', false) ?? `(bytes ${hex(decode(value ?? ''))})`}`;

/** A line that the user has not changed keeps its header's bytes. @param {Draft} draft */
export function headersOf({ headers: text, original }) {
  const left = [...original?.headers ?? []];
  return text.split(/\r?\n/).flatMap((line) => {
    const at = left.findIndex((header) => headerLine(header) === line);
    if (at >= 0) return left.splice(at, 1);
    if (!line.trim()) return [];
    const [key, value] = pair(line);
    return { key, value: encode(value) };
  });
}
