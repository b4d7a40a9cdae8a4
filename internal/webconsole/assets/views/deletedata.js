import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { asApiError, request, useApi } from '../lib/api.js';
import { decode, encode, hex } from '../lib/bytes.js';
import { count, plural, sentence, sum, time, unknown } from '../lib/format.js';
import { ask, checkTyped, choice, DialogForm, field, Modal, positionField, positionOf, select, tick, typedField, withValues } from '../lib/forms.js';
import { param, partitionPath, topicPath, withParams } from '../lib/router.js';
import { button, card, code, gaps, html, loaded, muted, notice, table } from '../lib/widgets.js';
import { isCopy } from './mirror.js';

/** @import { Resource } from '../lib/api.js' */

const limits = [['time', 'Before a time'], ['offset', 'Before an offset'], ['all', 'All records']];

/**
 * What it shows is what is deleted: records that arrive meanwhile stay.
 * @param {{name: string, id: string, partition: string, limit: string, at: number, close: () => void}} props
 */
function Cut({ name, id, partition, limit, at, close }) {
  const [topicId] = useState(id); // of the topic whose offsets are shown
  /** @type {Resource<Api.Offsets>} */
  const offsets = useApi(withParams(`${topicPath(name)}/offsets`, { timestamp: limit === 'time' ? at : undefined }), { every: 0 });
  /** @type {Resource<Api.Commits>} */
  const commits = useApi(`${topicPath(name)}/groups`, { every: 0 });
  const cuts = (offsets.data?.partitions ?? []).filter((p) => partition === '' || p.partition === Number(partition))
    .map((p) => ({ ...p, before: limit === 'offset' ? Math.min(at, p.latest) : p.atTime })).filter((p) => p.before > p.earliest);
  const passed = limit === 'offset' ? cuts.filter((p) => at > p.latest) : [];
  const tooHigh = passed.length > 0 && passed.length === cuts.length;
  const befores = new Map(cuts.map((p) => [p.partition, p.before]));
  const behind = [...new Set(commits.data?.groups.filter((c) => c.offset < (befores.get(c.partition) ?? 0)).map((c) => c.group))];
  return h(DialogForm, {
    close, confirm: 'Delete', danger: true, blocked: cuts.length === 0 || tooHigh,
    body: loaded(offsets, () => cuts.length === 0 ? notice('No record is before that position. Choose a later one.')
    : tooHigh ? notice(`Offset ${count(at)} is beyond the end, which is ${count(cuts.reduce((end, p) => Math.max(end, p.latest), 0))}. Correct it, or choose All records.`, 'bad') : [
      passed.length > 0 && notice(`That offset is beyond the end of ${plural(passed.length, 'partition')}, where all records are deleted.`, 'warn'),
      html`<p>This deletes ${plural(sum(cuts, (p) => p.before - p.earliest), 'offset')} from ${plural(cuts.length, 'partition')}, on every replica. It cannot be undone.</p>`,
      html`<div class="card short" tabindex="0">${table('Records to delete', cuts, [
        ['Partition', (p) => p.partition], ['Deleted', (p) => count(p.before - p.earliest), 'num'], ['New start', (p) => count(p.before), 'num'], ['Kept', (p) => count(p.latest - p.before), 'num'],
      ])}</div>`,
      behind.length > 0 && notice(`Not all of them were read by ${behind.slice(0, 5).join(', ')}${behind.length > 5 ? ` and ${behind.length - 5} more groups` : ''}.`, 'warn'),
      typedField('topic’s name'),
    ]),
    async submit(values) {
      checkTyped(values, name);
      const partitions = cuts.map((p) => ({ partition: p.partition, before: p.before }));
      await request('POST', `${topicPath(name)}/delete-records`, { topicId, partitions });
    },
  });
}

/** @param {Api.Topic} topic */
function DeleteRecords({ name, id, partitionList, cleanupPolicy }) {
  const [partition, setPartition] = useState('');
  const [limit, setLimit] = useState('time');
  const [at, setAt] = useState(/** @type {number | null} */ (null));
  const close = () => setAt(null);
  if (cleanupPolicy === 'compact') return card('Delete records', html`<p class="body">This topic is only compacted, so its oldest records cannot be deleted. Erase keys, or add delete to its ${code('cleanup.policy')}.</p>`);
  return card('Delete records', html`<form class="toolbar" onSubmit=${withValues((values) => setAt(Number(positionOf(limit, values))))}>
      ${select('Partition', partition, [['', 'All'], ...partitionList.map((p) => [`${p.partition}`, `${p.partition}`])], setPartition)}
      ${select('Delete', limit, limits, setLimit)}${limit !== 'all' && positionField(limit, '')}
      <button>Preview</button>
    </form>
    ${at !== null && h(Modal, { title: `Delete records of ${name}?`, close }, h(Cut, { name, id, partition, limit, at, close }))}`,
  muted('The oldest records of a partition'));
}

/**
 * Runs a scan of the brokers, in as many requests as it takes. Stopping, or leaving the page, ends it.
 * @template {object} T
 */
function useScan() {
  const [job, setJob] = useState(/** @type {{path: string, body: object} | null} */ (null));
  const [state, setState] = useState(/** @type {{progress?: string, result?: T, error?: string}} */ ({}));
  useEffect(() => {
    setState(job ? { progress: 'Scanning' } : {});
    if (!job) return;
    const controller = new AbortController();
    (async () => {
      for (let resume; !controller.signal.aborted;) {
        /** @type {T & {resume?: {progress: string}}} */
        const result = await request('POST', job.path, { ...job.body, resume }, controller.signal);
        if (!(resume = result.resume)) return setState({ result });
        setState({ progress: resume.progress });
      }
    })().catch((thrown) => controller.signal.aborted || setState({ error: asApiError(thrown).message }));
    return () => controller.abort();
  }, [job]);
  const status = [
    state.progress && html`<div class="progress"><span role="status">${state.progress}…</span>${button('Stop', () => setJob(null))}</div>`,
    state.error && notice(sentence(state.error), 'bad'),
  ];
  return { setJob, result: job ? state.result : undefined, status };
}

/** @param {Api.EraseReport} report */
const reportView = ({ erased, copies, unreached = [] }) => [
  erased ? notice(`No copy is left in this cluster. ${plural(copies.length, 'place')} ${copies.length === 1 ? 'was' : 'were'} scanned.`, 'ok') : [
    notice('Not finished: these places may still have records. The brokers go on by themselves, so scan again later.', 'warn'),
    table('Places that are not clean', copies.filter((c) => c.records !== 0 || c.problem), [
      ['Partition', (c) => c.partition ?? unknown], ['Broker', (c) => count(c.broker)], ['Place', (c) => c.place, 'name'],
      ['Records left', (c) => count(c.records ?? -1), 'num'], ['Problem', (c) => c.problem ?? 'records are left', 'text'],
    ]),
  ],
  unreached.map((text) => notice(`Out of reach: ${text}`, 'warn')),
];

const noRecordHasIt = 'If you expected records, check the key and its format, or open a record and choose Erase this key.';

/** @param {Api.Topic} topic */
function Erase({ name, cleanupPolicy, mirror, allowed }) {
  const path = `${topicPath(name)}/erasures`;
  /** @type {Resource<{erasures: Api.Erasure[]}>} */
  const list = useApi(path);
  const counting = /** @type {typeof useScan<Api.KeyCount>} */ (useScan)();
  const report = /** @type {typeof useScan<Api.EraseReport>} */ (useScan)();
  const [{ key, invalid }, setKey] = useState({ key: '', invalid: '' });
  const [partition, offset] = param('keyOf').split(':'); // the key itself stays out of the browser's history
  /** @type {Resource<Api.LogRecord>} */
  const example = useApi(offset ? `${partitionPath(name, partition)}/records/${Number(offset)}` : null, { every: 0 });
  const given = example.data?.key ? hex(decode(example.data.key)) : '';
  const scan = () => report.setJob({ path: `${path}/report`, body: {} });
  const submit = withValues((values) => {
    try {
      const bytes = encode(values.key, values.format.toLowerCase());
      setKey({ key: bytes, invalid: '' });
      counting.setJob({ path: `${path}/count`, body: { key: bytes, text: values.format === 'Text' } });
    } catch (thrown) {
      setKey({ key: '', invalid: asApiError(thrown).message });
      counting.setJob(null);
    }
  });
  /** @param {Api.KeyCount} found */
  const eraseButton = ({ records, partitions, keySchema, forms = [], missing }) => ask('Erase', {
    title: `Erase this key from ${name}?`, confirm: 'Erase', danger: true,
    body: html`<p>This removes ${missing && 'at least '}${plural(records, 'record')}, and any that get this key until you confirm, from all replicas and the remote store. It cannot be undone or cancelled. The brokers finish it even if you close this page.</p>
      ${records === 0 && notice(noRecordHasIt, 'warn')}
      ${cleanupPolicy?.includes('compact') && allowed.includes('Write') && !mirror && !missing && records > 0 && html`<div>${tick('Then write a tombstone', 'tombstone')}
        <small>It tells consumers to drop their copy, but holds the key until delete.retention.ms has passed.</small></div>`}
      ${typedField('topic’s name')}`,
    async submit(values) {
      checkTyped(values, name);
      const encoded = forms.map((f) => ({ key: f.key, keySchema: f.keySchema, tombstones: values.tombstone ? f.partitions : [] }));
      await request('POST', path, { key, keySchema, tombstones: values.tombstone ? partitions : [], forms: encoded });
      counting.setJob(null);
      scan();
    },
  }, 'danger');
  const found = counting.result;
  return [
    card('Erase a key', html`<form key=${given} class="toolbar" onSubmit=${submit} onInput=${() => counting.setJob(null)}>
        ${field('Key', { name: 'key', required: true, defaultValue: given })}${choice('Key format', 'format', given ? ['Hex', 'Text'] : ['Text', 'Hex'])}<button>Count its records</button>
      </form>
      ${example.error && notice(sentence(example.error.message), 'bad')}${invalid && notice(sentence(invalid), 'bad')}${counting.status}
      ${found && [gaps(found.missing), html`<div class="progress"><span role="status">
        <b>${plural(found.records, 'record')}</b> ${found.records === 1 ? 'has' : 'have'} this key.${found.records === 0 && ` ${noRecordHasIt}`}</span>${eraseButton(found)}</div>`]}`,
    muted('Every record with the key; the others keep their offsets')),
    card('Erase requests', loaded(list, ({ erasures }) => [
      report.status, report.result && reportView(report.result),
      table('Erase requests', erasures, [['Request', (e) => code(e.id)], ['Made', (e) => time(e.time)], ['Keys', (e) => count(e.keys), 'num']], { none: 'No key was erased from this topic.', paged: true }),
      erasures.length > 0 && html`<footer>${muted('An erasure does not reach backups, snapshots of disks, or what consumers have copied.')}</footer>`,
    ]), Boolean(list.data?.erasures.length) && button('Scan every copy', scan)),
  ];
}

/** @param {Api.Topic} topic */
export const DeleteData = (topic) => [!isCopy(topic) && h(DeleteRecords, topic), h(Erase, topic)];
