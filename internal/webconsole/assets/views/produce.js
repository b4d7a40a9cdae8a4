import { useState } from 'preact/hooks';
import { asApiError, request, useApi } from '../lib/api.js';
import { encode } from '../lib/bytes.js';
import { checkbox, field, pairs, select, useAction, withValue, withValues } from '../lib/forms.js';
import { partitionPath, recordPath, topicPath } from '../lib/router.js';
import { card, html, link, notice } from '../lib/widgets.js';

/** @typedef {{murmur2: number, crc32: number}} Placement */

const partitionsDrawnMax = 128;
const formats = [['text', 'Text'], ['hex', 'Hex'], ['schema', 'JSON by a schema']];

/** @param {string} topic @param {string} text @param {string} format @param {string} subject @param {string} [message] @returns {Promise<string>} base64 */
async function bytesOf(topic, text, format, subject, message) {
  if (format !== 'schema') return encode(text, format);
  return /** @type {{bytes: string}} */ (await request('POST', `${topicPath(topic)}/encode`, { subject: subject.trim(), message: message?.trim(), json: text })).bytes;
}

/** @param {Api.Topic} topic @param {string} key @param {string} format @returns {import('../lib/api.js').Resource<Placement>} */
function usePlacement({ name, partitions }, key, format) {
  let body, error;
  try {
    if (key && format === 'schema') throw new Error('The key’s partition is known once it is encoded.');
    body = key && { key: encode(key, format) };
  } catch (thrown) {
    error = asApiError(thrown);
  }
  return { error, ...useApi(body ? `${topicPath(name)}/partitioner` : null, { every: 0, body, version: partitions }) };
}

/** @param {Api.Topic} topic @param {import('../lib/api.js').Resource<Placement>} placement */
const placementCard = ({ partitions, partitionList }, { data, error }) => card('Where this key goes', html`<div class="body stack">
  <p role="status" class="lead">${error?.message ?? (data ? html`This key goes to <b>partition ${data.murmur2}</b>.` : 'A record without a key may go to any partition.')}</p>
  ${partitions <= partitionsDrawnMax && html`<div class="slots" aria-hidden="true">
    ${partitionList.map(({ partition }) => html`<span class=${partition === data?.murmur2 ? 'chosen' : ''}>${partition}</span>`)}
  </div>`}
  <p class="muted">The Java client and this form take the key’s murmur2 hash modulo ${partitions}.</p>
  ${data && data.crc32 !== data.murmur2 && notice(`Clients built on librdkafka hash with CRC32 and pick partition ${data.crc32}, unless they set partitioner=murmur2_random.`)}
</div>`);

/** @param {Api.Topic} topic @param {Api.Bytes} key */
async function partitionFor({ name, partitionList }, key) {
  if (key !== null) return /** @type {Placement} */ (await request('POST', `${topicPath(name)}/partitioner`, { key })).murmur2;
  const online = partitionList.filter((p) => p.leader >= 0);
  return online[Math.floor(Math.random() * online.length)]?.partition ?? 0;
}

/** @param {Api.Topic} topic */
export function Produce(topic) {
  const [key, setKey] = useState('');
  const [keyFormat, setKeyFormat] = useState('text');
  const [valueFormat, setValueFormat] = useState('text');
  const [tombstone, setTombstone] = useState(false);
  const [written, setWritten] = useState(/** @type {{partition: number, offset: number} | null} */ (null));
  const placement = usePlacement(topic, key, keyFormat);
  const { run, busy, failure } = useAction();
  const submit = withValues(({ value, headers, partition, keySubject, valueSubject, message }) => run(async () => {
    setWritten(null);
    const record = {
      key: key ? await bytesOf(topic.name, key, keyFormat, keySubject) : null,
      value: tombstone ? null : await bytesOf(topic.name, value, valueFormat, valueSubject, message),
      headers: pairs(headers).map(([name, text]) => ({ key: name, value: encode(text) })),
    };
    setWritten(await request('POST', `${partitionPath(topic.name, partition || await partitionFor(topic, record.key))}/records`, record));
  }));
  return html`<div class="columns">
    ${card('Produce a record', html`<form class="body stack" onSubmit=${submit}>
      <div class="row">${field('Key', { value: key, onInput: withValue(setKey), placeholder: 'null' })}${select('Key format', keyFormat, formats, setKeyFormat)}</div>
      ${keyFormat === 'schema' && field('Key subject', { name: 'keySubject', required: true, defaultValue: `${topic.name}-key` })}
      <div class="row">${field('Value', { name: 'value', rows: 6, disabled: tombstone }, 'textarea')}${select('Value format', valueFormat, formats, setValueFormat)}</div>
      ${valueFormat === 'schema' && html`<div class="row">
        ${field('Value subject', { name: 'valueSubject', required: true, defaultValue: `${topic.name}-value` })}
        ${field('Protobuf message', { name: 'message', placeholder: 'The first' })}
      </div>`}
      ${checkbox('Null value: a tombstone, which deletes the key from a compacted topic', tombstone, setTombstone)}
      ${field('Headers, one name=value per line', { name: 'headers', rows: 2 }, 'textarea')}
      ${field('Partition', { name: 'partition', type: 'number', min: 0, max: topic.partitions - 1, placeholder: 'By key' })}
      ${failure}
      ${written && notice(['Written to ', link(recordPath(topic.name, written.partition, written.offset), `partition ${written.partition} at offset ${written.offset}`), '.'], 'ok')}
      <div class="actions"><button class="primary" aria-disabled=${busy}>Produce</button></div>
    </form>`)}
    <div>${placementCard(topic, placement)}</div>
  </div>`;
}
