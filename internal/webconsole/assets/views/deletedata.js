import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { asApiError, query, useApi } from '../lib/api.js';
import { decode, encode, hex } from '../lib/bytes.js';
import { count, plural, sentence, time, unknown } from '../lib/format.js';
import { checkbox, choice, field, Modal, opens, positionField, positionOf, select, withValues } from '../lib/forms.js';
import { planForm } from '../lib/plan.js';
import { param, partitionPath, topicPath } from '../lib/router.js';
import { button, card, code, gaps, html, loaded, muted, notice, table } from '../lib/widgets.js';
import { isCopy } from './mirror.js';

/** @import { Resource } from '../lib/api.js' */

const limits = [['time', 'Before a time'], ['offset', 'Before an offset'], ['all', 'All records']];

/** @param {Api.Proposal<Api.Trim>} plan @param {import('../lib/widgets.js').Content} lines */
const trimView = ({ details, obstacle }, lines) => [
  lines,
  !obstacle && html`<div class="card short" tabindex="0">${table('Records to delete', details.partitions, [
    ['Partition', (p) => p.partition], ['Deleted', (p) => count(p.deleted), 'num'],
    ['New start', (p) => count(p.newStartOffset), 'num'], ['Kept', (p) => count(p.kept), 'num'],
  ])}</div>`,
];

/** @param {Api.Topic} topic */
function DeleteRecords({ name, partitionList, cleanupPolicy }) {
  const [partition, setPartition] = useState('');
  const [limit, setLimit] = useState('time');
  const [position, setPosition] = useState(/** @type {object | null} */ (null));
  const close = () => setPosition(null);
  if (cleanupPolicy === 'compact') return card('Delete records', html`<p class="body">This topic is only compacted, so its oldest records cannot be deleted. Erase keys, or add delete to its ${code('cleanup.policy')}.</p>`);
  const preview = withValues((values) => setPosition({
    ...partition !== '' && { partition: Number(partition) }, ...limit !== 'all' && { [limit]: Number(positionOf(limit, values)) },
  }));
  return card('Delete records', html`<form class="toolbar" onSubmit=${preview}>
      ${select('Partition', partition, [['', 'All'], ...partitionList.map((p) => [`${p.partition}`, `${p.partition}`])], setPartition)}
      ${select('Delete', limit, limits, setLimit)}${limit !== 'all' && positionField(limit, '')}
      <button>Preview</button>
    </form>
    ${position && h(Modal, { title: `Delete records of ${name}?`, close }, planForm({
    close, confirm: 'Delete', danger: true, show: trimView, typed: ['topic’s name', name],
    change: { method: 'POST', path: `${topicPath(name)}/delete-records`, body: { position } },
  }))}`,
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
        const result = await query(job.path, { ...job.body, resume }, controller.signal);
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

/** @param {{topic: Api.Topic, keyBytes: string, found: Api.KeyCount, done: () => void, close: () => void}} props */
function EraseForm({ topic: { name, cleanupPolicy, mirror, allowed }, keyBytes, found, done, close }) {
  const [tombstone, setTombstone] = useState(false);
  const { records, forms = [], missing } = found;
  /** @param {Api.KeyForm} form */
  const erased = ({ key, keySchema, partitions }) => ({ key, keySchema, tombstones: tombstone ? partitions : [] });
  const body = { ...erased({ ...found, key: keyBytes }), forms: forms.map(erased) };
  const offersTombstone = cleanupPolicy?.includes('compact') && allowed.includes('Write') && !mirror && !missing && records > 0;
  return planForm({
    close, done, confirm: 'Erase', counted: found.plan, typed: ['topic’s name', name],
    change: { method: 'POST', path: `${topicPath(name)}/erasures`, body },
    show: (_, lines) => html`${lines}<p>The brokers finish it even if you close this page.</p>
      ${records === 0 && notice(noRecordHasIt, 'warn')}
      ${offersTombstone && html`<div>${checkbox('Then write a tombstone', tombstone, setTombstone)}
        <small>It tells consumers to drop their copy, but holds the key until delete.retention.ms has passed.</small></div>`}`,
  });
}

/** @param {Api.Topic} topic */
function Erase(topic) {
  const { name } = topic;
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
  const eraseButton = (found) => opens('Erase', `Erase this key from ${name}?`, (close) => h(EraseForm, {
    topic, keyBytes: key, found, close,
    done() {
      counting.setJob(null);
      scan();
    },
  }), 'danger');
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
      erasures.length > 0 && html`<footer>${muted('An erasure does not reach backups, snapshots of disks, or what consumers have copied. A table loses the keys when quire table run applies the request.')}</footer>`,
    ]), Boolean(list.data?.erasures.length) && button('Scan every copy', scan)),
  ];
}

/** @param {Api.Topic} topic */
export const DeleteData = (topic) => [!isCopy(topic) && h(DeleteRecords, topic), h(Erase, topic)];
