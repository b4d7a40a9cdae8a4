import { h } from 'preact';
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import { asApiError, pollMs, query, useApi } from '../lib/api.js';
import { encode, indented } from '../lib/bytes.js';
import { sentence } from '../lib/format.js';
import { checkbox, field, select, useAction, useSettled, withValue, withValues } from '../lib/forms.js';
import { param, recordPath, topicPath, withParams } from '../lib/router.js';
import { mayDiscard } from '../lib/unsent.js';
import { button, card, html, link, loaded, muted, notice } from '../lib/widgets.js';
import { draftOf, emptyDraft, forgetDraft, headersOf, keepDraft, unsentDraft } from './draft.js';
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

/** Names the schema with which a part is written. @param {Part} part @param {Api.Template} latest */
function schemaNote({ kept, schemaId }, latest) {
  const named = `${schemaFormats[latest.format]}, version ${latest.version}, schema ${latest.schemaId}`;
  if (kept === undefined || schemaId === latest.schemaId) return named;
  return `Unless you edit it, it keeps ${schemaId ? `schema ${schemaId}` : 'its own schema'}. An edit is written with ${named}.`;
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
      ${muted(schemaNote(part, template))}${button(`Use the ${title.toLowerCase()} template`, insert, 'quiet')}
    </div>`}`;
}

/** @param {{topic: Api.Topic, initial: Draft, discard: () => void}} props */
function ProduceForm({ topic, initial, discard }) {
  const [draft, setDraft] = useState(initial);
  const [unsent, setUnsent] = useState(initial === unsentDraft(topic));
  useLayoutEffect(() => { if (unsent) keepDraft(topic, draft); }, [unsent, draft]);
  const { key, value, tombstone, original } = draft;
  /** @param {Partial<Draft>} to */
  const edit = (to) => setDraft((old) => ({ ...old, ...to }));
  const [written, setWritten] = useState(/** @type {{partition: number, offset: number} | null} */ (null));
  const placement = usePlacement(topic, key.text, key.format);
  const { run, busy, failure } = useAction();
  // A copy stays in its partition for as long as it has its key.
  const ownPartition = key.kept === undefined ? undefined : original?.partition;
  const submit = withValues(() => run(async () => {
    setWritten(null);
    // A header that names the schema of the copied bytes would be wrong for new ones.
    const stale = [key.kept === undefined && '__key_schema_id', (value.kept === undefined || tombstone) && '__value_schema_id'];
    const record = {
      key: key.kept ?? (key.text ? await bytesOf(topic.name, key) : null),
      value: tombstone ? null : value.kept ?? await bytesOf(topic.name, value),
      headers: headersOf(draft).filter((header) => !original?.headers.includes(header) || !stale.includes(header.key)),
    };
    const chosen = draft.partition || ownPartition;
    for (const n of chosen === undefined ? await partitionsFor(topic, record.key, tombstone) : [chosen]) {
      setWritten(await writeRecord(topic.name, n, record));
    }
    if (unsentDraft(topic) !== draft) return; // the user has typed on meanwhile
    forgetDraft(topic);
    setUnsent(false);
  }));
  /** @param {string} title @param {'key' | 'value'} name @param {Record<string, unknown>} attributes */
  function fields(title, name, attributes, tag = 'input') {
    const part = draft[name];
    /** @param {Partial<Part>} to */
    const change = (to) => setDraft((old) => ({ ...old, [name]: { ...old[name], ...to, kept: undefined } }));
    return html`<div class="row">
        ${field(title, { ...attributes, value: part.text, onInput: withValue((text) => change({ text })) }, tag)}
        ${select(`${title} format`, part.format, formats, (format) => change({ format }))}
      </div>
      ${part.format === 'schema' && h(Subject, { topic: topic.name, title, part, change })}`;
  }
  /** Selects and checkboxes report their change after this event, and must not be rendered before. @param {Event} event */
  const typing = ({ target }) => target instanceof Element && !target.matches('select, [type=checkbox]') && setUnsent(true);
  const caption = original ? `Edit and send offset ${original.offset} of partition ${original.partition}` : 'Produce a record';
  return html`<div class="columns">
    ${card(caption, html`<form class="body stack" onSubmit=${submit} onInput=${typing}>
      ${fields('Key', 'key', { placeholder: key.kept === '' ? 'Empty' : 'null' })}
      ${fields('Value', 'value', { rows: value.format === 'schema' ? 12 : 6, disabled: tombstone }, 'textarea')}
      ${checkbox('Null value: a tombstone, which deletes the key from a compacted topic', tombstone, (on) => edit({ tombstone: on }))}
      ${field('Headers, one name=value per line', { rows: 2, value: draft.headers, onInput: withValue((headers) => edit({ headers })) }, 'textarea')}
      ${field('Partition', {
    type: 'number', min: 0, max: topic.partitions - 1, value: draft.partition, onInput: withValue((partition) => edit({ partition })),
    placeholder: ownPartition === undefined ? 'By key' : `${ownPartition}, as the original`,
  })}
      ${original && key.text && compactionWarning(topic, tombstone)}
      ${failure}
      ${written && notice(['Written to ', link(recordPath(topic.name, written.partition, written.offset), `partition ${written.partition} at offset ${written.offset}`), '.'], 'ok')}
      <div class="actions"><button class="primary" aria-disabled=${busy}>Produce</button>${unsent && button('Discard', () => mayDiscard() && discard())}</div>
    </form>`)}
    <div>${placementCard(topic, placement)}</div>
  </div>`;
}

/** @param {{topic: Api.Topic, position: string, form: (draft: Draft) => import('../lib/widgets.js').Content}} props */
function Copy({ topic, position, form }) {
  const [resource, setResource] = useState(/** @type {Resource<Draft>} */ ({ current: true }));
  const load = () => draftOf(topic.name, position)
    .then((data) => setResource({ data, current: true }), (thrown) => setResource({ error: asApiError(thrown), current: true }));
  useEffect(() => { load(); }, []);
  useEffect(() => {
    const timer = resource.error?.transient ? setTimeout(load, pollMs) : undefined;
    return () => clearTimeout(timer);
  }, [resource]);
  return loaded(resource, form);
}

/** @typedef {{topic: Api.Topic, subjects: Resource<{subjects: string[]}>}} ProduceProps */

/** Continues the topic's unsent draft, unless another record is to be edited. @param {ProduceProps & {position: string, discard: () => void}} props */
function Editor({ topic, subjects, position, discard }) {
  const [left] = useState(unsentDraft(topic));
  /** @param {Draft} initial */
  const form = (initial) => h(ProduceForm, { topic, initial, discard });
  if (left && (!position || position === `${left.original?.partition}:${left.original?.offset}`)) return form(left);
  if (position) return h(Copy, { topic, position, form });
  return subjects.current && form(emptyDraft(topic.name, subjects.data?.subjects ?? []));
}

/** @param {ProduceProps} props */
export function Produce(props) {
  const [discards, setDiscards] = useState(0);
  function discard() {
    forgetDraft(props.topic);
    setDiscards(discards + 1);
  }
  return h(Editor, { ...props, key: `${discards} ${param('copyOf')}`, position: param('copyOf'), discard });
}
