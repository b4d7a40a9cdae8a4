import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { asApiError, query, useApi } from '../lib/api.js';
import { encode, indented } from '../lib/bytes.js';
import { sentence } from '../lib/format.js';
import { checkbox, field, select, useAction, useSettled, withValue, withValues } from '../lib/forms.js';
import { param, recordPath, topicPath, withParams } from '../lib/router.js';
import { button, card, html, link, loaded, muted, notice } from '../lib/widgets.js';
import { draftOf, emptyDraft, headerLine, headersOf } from './draft.js';
import { compactionWarning, writeRecord } from './record.js';
import { schemaFormats } from './schema.js';

/** @import { Resource } from '../lib/api.js' */
/** @import { Draft, Part } from './draft.js' */
/** @typedef {Api.Placement} Placement */

const partitionsDrawnMax = 128;
const formats = [['text', 'Text'], ['hex', 'Hex'], ['schema', 'JSON by a schema']];

/** @param {string} topic @param {Part} part @returns {Promise<string>} base64 */
async function bytesOf(topic, { text, format, subject, message }) {
  if (format !== 'schema') return encode(text, format);
  return /** @type {{bytes: string}} */ (await query(`${topicPath(topic)}/encode`, { subject: subject.trim(), message, json: text })).bytes;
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

/** @param {Placement | undefined} placement */
function placementText(placement) {
  if (!placement) return 'A record without a key may go to any partition.';
  if (placement.partitions.length === 0) return 'The key’s partition is unknown.';
  return html`This key goes to <b>partition ${placement.partitions[0]}</b>.`;
}

/** @param {Api.Topic} topic @param {import('../lib/api.js').Resource<Placement>} placement */
const placementCard = ({ partitions, partitionList }, { data, error }) => card('Where this key goes', html`<div class="body stack">
  <p role="status" class="lead">${error?.message ?? placementText(data)}</p>
  ${partitions <= partitionsDrawnMax && html`<div class="slots" aria-hidden="true">
    ${partitionList.map(({ partition }) => html`<span class=${data?.partitions.includes(partition) ? 'chosen' : ''}>${partition}</span>`)}
  </div>`}
  <p class="muted">This form puts a key where the topic has it. In an empty topic, it follows the Java client.</p>
  ${data?.note && notice(data.note)}
  ${data && data.crc32 !== data.murmur2 &&
    notice(`By default, the Java client picks partition ${data.murmur2}, and clients built on librdkafka pick partition ${data.crc32}.`)}
</div>`);

/** A tombstone goes to each partition that has its key. @param {Api.Topic} topic @param {Api.Bytes} key @param {boolean} tombstone */
async function partitionsFor({ name, partitionList }, key, tombstone) {
  if (key === null) {
    const online = partitionList.filter((p) => p.leader >= 0);
    return [online[Math.floor(Math.random() * online.length)]?.partition ?? 0];
  }
  /** @type {Placement} */
  const { partitions, note } = await query(`${topicPath(name)}/partitioner`, { key, tombstone });
  if (partitions.length === 0) throw new Error(note);
  return partitions;
}

/** Chooses the subject of a key or value, and offers its template. @param {{topic: string, title: string, part: Part, change: (to: Partial<Part>) => void}} props */
function Subject({ topic, title, part, change }) {
  /** @type {Resource<{subjects: string[]}>} */
  const list = useApi(`${topicPath(topic)}/subjects`, { every: 0 });
  const subject = useSettled(part.subject.trim());
  /** @type {Resource<Api.Template>} */
  const { data, error, current } = useApi(subject ? withParams(`${topicPath(topic)}/template`, { subject, message: part.message }) : null, { every: 0 });
  const template = current ? data : undefined;
  const text = template && (title === 'Key' ? template.json : indented(template.json));
  const [inserted, setInserted] = useState('');
  const insert = () => {
    change({ text });
    setInserted(text ?? '');
  };
  useEffect(() => { // what the user has typed is replaced only by the button
    if (text && (!part.text.trim() || part.text === inserted)) insert();
  }, [text]);
  return html`<div class="row">
      ${field(`${title} subject`, { required: true, list: `${title}-subjects`, value: part.subject, onInput: withValue((next) => change({ subject: next, message: '' })) })}
      <datalist id="${title}-subjects">${list.data?.subjects.map((name) => html`<option value=${name} />`)}</datalist>
      ${data && data.messages.length > 1 && select(`${title} message`, part.message || data.messages[0], data.messages.map((m) => [m, m]), (message) => change({ message }))}
    </div>
    ${current && error && notice(sentence(error.message), 'warn')}
    ${template && html`<div class="actions">
      ${muted(`${schemaFormats[template.format]}, version ${template.version}, schema ${template.schemaId}`)}${button(`Use the ${title.toLowerCase()} template`, insert, 'quiet')}
    </div>`}`;
}

/** @param {Part} initial @returns {[Part, (to: Partial<Part>) => void]} */
function usePart(initial) {
  const [part, setPart] = useState(initial);
  return [part, (to) => setPart((old) => ({ ...old, ...to, kept: undefined }))];
}

/** @param {{topic: Api.Topic, draft: Draft}} props */
function ProduceForm({ topic, draft }) {
  const [key, changeKey] = usePart(draft.key);
  const [value, changeValue] = usePart(draft.value);
  const [tombstone, setTombstone] = useState(draft.tombstone);
  const [written, setWritten] = useState(/** @type {{partition: number, offset: number} | null} */ (null));
  const placement = usePlacement(topic, key.text, key.format);
  const { run, busy, failure } = useAction();
  // A copy stays in its partition for as long as it has its key.
  const ownPartition = key.kept === undefined ? undefined : draft.partition;
  const submit = withValues(({ headers, partition }) => run(async () => {
    setWritten(null);
    // A header that names the schema of the copied bytes would be wrong for new ones.
    const stale = [key.kept === undefined && '__key_schema_id', (value.kept === undefined || tombstone) && '__value_schema_id'];
    const record = {
      key: key.kept ?? (key.text ? await bytesOf(topic.name, key) : null),
      value: tombstone ? null : value.kept ?? await bytesOf(topic.name, value),
      headers: headersOf(headers, draft).filter((header) => !draft.headers.includes(header) || !stale.includes(header.key)),
    };
    const chosen = partition || ownPartition;
    for (const n of chosen === undefined ? await partitionsFor(topic, record.key, tombstone) : [chosen]) {
      setWritten(await writeRecord(topic.name, n, record));
    }
  }));
  /** @param {string} title @param {Part} part @param {(to: Partial<Part>) => void} change @param {Record<string, unknown>} attributes */
  const fields = (title, part, change, attributes, tag = 'input') => html`<div class="row">
      ${field(title, { ...attributes, value: part.text, onInput: withValue((text) => change({ text })) }, tag)}
      ${select(`${title} format`, part.format, formats, (format) => change({ format }))}
    </div>
    ${part.format === 'schema' && h(Subject, { topic: topic.name, title, part, change })}`;
  const isCopy = draft.offset !== undefined;
  return html`<div class="columns">
    ${card(isCopy ? `Edit and send offset ${draft.offset} of partition ${draft.partition}` : 'Produce a record', html`<form class="body stack" onSubmit=${submit}>
      ${fields('Key', key, changeKey, { placeholder: key.kept === '' ? 'Empty' : 'null' })}
      ${fields('Value', value, changeValue, { rows: value.format === 'schema' ? 12 : 6, disabled: tombstone }, 'textarea')}
      ${checkbox('Null value: a tombstone, which deletes the key from a compacted topic', tombstone, setTombstone)}
      ${field('Headers, one name=value per line', { name: 'headers', rows: 2, defaultValue: draft.headers.map(headerLine).join('\n') }, 'textarea')}
      ${field('Partition', { name: 'partition', type: 'number', min: 0, max: topic.partitions - 1, placeholder: ownPartition === undefined ? 'By key' : `${ownPartition}, as the original` })}
      ${isCopy && key.text && compactionWarning(topic, tombstone)}
      ${failure}
      ${written && notice(['Written to ', link(recordPath(topic.name, written.partition, written.offset), `partition ${written.partition} at offset ${written.offset}`), '.'], 'ok')}
      <div class="actions"><button class="primary" aria-disabled=${busy}>Produce</button></div>
    </form>`)}
    <div>${placementCard(topic, placement)}</div>
  </div>`;
}

/** @param {{topic: Api.Topic, position: string}} props */
function Copy({ topic, position }) {
  const [resource, setResource] = useState(/** @type {Resource<Draft>} */ ({ current: true }));
  useEffect(() => {
    draftOf(topic.name, position).then((data) => setResource({ data, current: true }), (thrown) => setResource({ error: asApiError(thrown), current: true }));
  }, []);
  return loaded(resource, (draft) => h(ProduceForm, { topic, draft }));
}

/** @param {{topic: Api.Topic, subjects: Resource<{subjects: string[]}>}} props */
export function Produce({ topic, subjects }) {
  if (param('copyOf')) return h(Copy, { key: param('copyOf'), topic, position: param('copyOf') });
  return subjects.current && h(ProduceForm, { topic, draft: emptyDraft(topic.name, subjects.data?.subjects ?? []) });
}
