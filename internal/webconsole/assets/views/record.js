import { h } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { requestChange, useApi } from '../lib/api.js';
import { asText, decode, hex, hexDump, indented, jsonTokens } from '../lib/bytes.js';
import { download } from '../lib/export.js';
import { count, sentence, size, time } from '../lib/format.js';
import { ask, copyButton, Modal } from '../lib/forms.js';
import { param, partitionPath, setParams, topicPath, withParams } from '../lib/router.js';
import { badge, button, code, html, link, loaded, muted, notice, stats, table } from '../lib/widgets.js';
import { deadLetterActions, originOf } from './deadletters.js';
import { schemaFormats, schemaPath } from './schema.js';

const shownBytes = 64 << 10;
const colouredTokensMax = 10_000;

/** @param {ReturnType<typeof jsonTokens>} tokens */
export const coloured = (tokens) => tokens && (tokens.length > colouredTokensMax
  ? tokens.map((t) => t.text).join('')
  : tokens.map((t) => t.kind ? html`<span class="json-${t.kind}">${t.text}</span>` : t.text));

/** One line for a key or value. @param {Api.Bytes} base64 @param {number} length of the whole, if base64 is only its start */
export function preview(base64, length = 0) {
  if (!base64) return badge(base64 === null ? 'null' : 'empty');
  const bytes = decode(base64);
  const text = asText(bytes, bytes.length < length);
  return text?.trim() ? code(text) : [badge(text === null ? 'binary' : 'blank', 'warn'), code(hex(bytes))];
}

/** @type {Record<string, string>} */
export const formatNames = {
  auto: 'Automatic', raw: 'Bytes', schema: 'By schema id', json: 'JSON', protobuf: 'Protobuf', msgpack: 'MessagePack', int: 'Integer', uint: 'Unsigned integer', float: 'Float',
};

/** @param {Api.Decoded} decoded */
const formatBadge = ({ format, schemaId, error }) => badge([
  error ? 'not decoded' : { ...schemaFormats, internal: 'Kafka' }[format] ?? formatNames[format], schemaId && `schema ${schemaId}`,
].filter(Boolean).join(', '), error ? 'warn' : 'info');

/** Is preview, but with the JSON if there is any. @param {Api.Bytes} base64 @param {number} length @param {Api.Decoded} [decoded] */
export const decodedPreview = (base64, length, decoded) => [decoded && formatBadge(decoded), decoded?.json ? code(decoded.json) : preview(base64, length)];

/** @param {Api.LogRecord} record */
export const transactionBadge = ({ transaction }) => transaction && badge(transaction === 'open' ? 'open transaction' : 'aborted', transaction === 'open' ? 'warn' : 'bad');

/** @param {Uint8Array} bytes */
const textOf = (bytes) => new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);

/** @param {Uint8Array} bytes @param {boolean} cut @param {string} [json] what the bytes decode to */
function renderings(bytes, cut, json) {
  const text = asText(bytes, cut);
  const whole = json ? json.length <= shownBytes || !cut : text && !cut;
  const tokens = whole ? jsonTokens(json ?? text ?? '') : json && [{ text: json.slice(0, shownBytes), kind: '' }];
  /** @type {Record<string, () => import('../lib/widgets.js').Content>} */
  const formats = { Text: () => textOf(bytes), Hex: () => hexDump(bytes) };
  if (!tokens) return { formats, best: text === null ? 'Hex' : 'Text' };
  formats.JSON = () => coloured(tokens);
  return { formats, best: 'JSON' };
}

/** @param {{title: string, base64: Api.Bytes, decoded?: Api.Decoded, file: string, schema: string}} props schema is the path of that page */
function Payload({ title, base64, decoded, file, schema }) {
  const bytes = useMemo(() => decode(base64 ?? ''), [base64]);
  const [cut, setCut] = useState(Math.max(bytes.length, decoded?.json?.length ?? 0) > shownBytes);
  const { formats, best } = useMemo(() => renderings(cut ? bytes.subarray(0, shownBytes) : bytes, cut, decoded?.json), [bytes, cut, decoded]);
  const [chosen, setChosen] = useState('');
  const format = chosen || best;
  const content = useMemo(formats[format], [formats, format]);
  /** @type {Record<string, () => string>} all of it, also if the view is cut */
  const copies = { Text: () => textOf(bytes), Hex: () => hex(bytes), JSON: () => indented(decoded?.json ?? textOf(bytes)) };
  const hasSchema = decoded && (decoded.format === 'protobuf' ? decoded.message ?? decoded.schemaId : decoded.format in schemaFormats);
  if (!base64) return html`<h3>${title} ${preview(base64)}</h3>`;
  return html`<section class="payload" aria-label=${title}>
    <div class="actions">
      <h3>${title} ${muted(size(bytes.length))} ${decoded && (hasSchema ? link(schema, formatBadge(decoded)) : formatBadge(decoded))}</h3>
      ${['Text', 'JSON', 'Hex'].map((name) => html`<button class="quiet" aria-pressed=${name === format} disabled=${!formats[name]} onClick=${() => setChosen(name)}>${name}</button>`)}
      ${copyButton(copies[format])}${button('Download', () => download([bytes], file), 'quiet')}
    </div>
    ${decoded?.error && notice(sentence(`Shown as bytes, because ${decoded.error}`), 'warn')}
    <pre tabindex="0" class=${format === 'Hex' ? '' : 'wrap'}>${content}</pre>
    ${cut && html`<div class="actions">${muted(`The first ${size(shownBytes)} of ${size(format === 'JSON' && decoded?.json ? decoded.json.length : bytes.length)}.`)}${button('Show all', () => setCut(false), 'quiet')}</div>`}
  </section>`;
}

/** What a record with a key does to a compacted topic. @param {Api.Topic} topic @param {boolean} tombstone */
export function compactionWarning({ cleanupPolicy }, tombstone) {
  const effect = tombstone ? 'deletes the key, with any newer value' : 'replaces any newer value of the key';
  if (cleanupPolicy === undefined) return notice(`If this topic is compacted, this ${effect}. You may not read its configs.`, 'warn');
  return cleanupPolicy.includes('compact') && notice(`This topic is compacted, so this ${effect}. The cleaner then removes that value for good.`, 'warn');
}

/**
 * @param {string} topic @param {number | string} partition @param {Pick<Api.LogRecord, 'key' | 'value' | 'headers'>} record
 * @returns {Promise<{partition: number, offset: number}>}
 */
export const writeRecord = (topic, partition, record) =>
  requestChange('The record may have been written', 'POST', `${partitionPath(topic, partition)}/records`, record);

/** @param {Api.Topic} topic @param {Omit<Api.LogRecord, 'batch'>} record */
const sendAgain = (topic, { key, value, headers, partition, transaction }) => ask('Send again', {
  title: 'Send this record again', confirm: 'Send', body: html`<p>Appends the same key, value and headers to ${topic.name}-${partition}, with the present time. Every consumer gets it.</p>
    ${key !== null && compactionWarning(topic, value === null)}
    ${transaction && notice(`Its transaction ${transaction === 'open' ? 'is not committed' : 'was aborted'}, so consumers of committed records have not seen it. They will see the copy.`, 'warn')}`,
  submit: async () => setParams({ record: `${partition}:${(await writeRecord(topic.name, partition, { key, value, headers })).offset}` }),
});

/** @param {Api.Batch} batch */
const batchFacts = (batch) => stats({
  'Batch offsets': `${count(batch.baseOffset)}–${count(batch.lastOffset)}`, 'Batch size': size(batch.bytes), Compression: batch.compression,
  'Leader epoch': count(batch.leaderEpoch), 'Producer id': [count(batch.producerId), batch.transactional && badge('transactional', 'info')],
}, 'facts');

/** @param {string} path of the page that counts the key's records, and asks */
const eraseSection = (path) => html`<div class="irreversible bad">
  <p>Erasing removes every record with this key from the topic. It cannot be undone.</p><a class="button danger" href=${path}>Erase this key</a>
</div>`;

/** @param {{topic: Api.Topic, position: string}} props position is partition:offset */
export function RecordDetail({ topic: about, position }) {
  const { name: topic, internal, mirror, allowed } = about;
  const [writable, erasable] = [!internal && !mirror && allowed.includes('Write'), !internal && allowed.includes('Delete')];
  const [partition, offset] = position.split(':').map(Number);
  const path = partitionPath(topic, partition);
  /** @type {import('../lib/api.js').Resource<Api.LogRecord>} */
  const resource = useApi(withParams(`${path}/records/${offset}`, { keyFormat: param('keyFormat'), valueFormat: param('valueFormat') }), { every: 0 });
  /** A dead letter goes back to its own topic. @param {Omit<Api.LogRecord, 'batch'>} r */
  function sendActions(r) {
    const origin = originOf(r.headers);
    if (origin) return deadLetterActions(origin, { topic, partition, offset });
    const editor = withParams(`${topicPath(topic)}/produce`, { copyOf: position });
    return !r.marker && writable && [sendAgain(about, r), html`<a class="button" href=${editor}>Edit and send</a>`];
  }
  return h(Modal, { title: `${topic}-${partition} at offset ${offset}`, style: 'drawer', close: () => setParams({ record: '' }) }, loaded(resource, ({ batch, ...r }) => html`<div class="stack">
    <p class="muted">${time(r.timestamp)} ${r.marker && badge(`${r.marker} marker`, 'info')}${transactionBadge({ batch, ...r })}</p>
    ${h(Payload, { title: 'Value', base64: r.value, decoded: r.decodedValue, file: `${topic}-${partition}-${offset}.value`, schema: schemaPath(topic, position, 'value') })}
    ${h(Payload, { title: 'Key', base64: r.key, decoded: r.decodedKey, file: `${topic}-${partition}-${offset}.key`, schema: schemaPath(topic, position, 'key') })}
    ${r.headers.length > 0 && table('Headers', r.headers, [['Header', (x) => code(x.key)], ['Value', (x) => preview(x.value), 'text']])}
    <div class="actions">
      ${sendActions(r)}
      <a class="button" href="${path}/find?at=${offset}">Find this record on disk</a>
    </div>
    ${batchFacts(batch)}
    ${!r.marker && erasable && r.key && eraseSection(withParams(`${topicPath(topic)}/delete`, { keyOf: position }))}
  </div>`));
}
