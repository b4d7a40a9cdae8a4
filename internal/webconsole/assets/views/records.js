import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { asApiError, nodeDown, pause, request } from '../lib/api.js';
import { count, plural, sentence, size, time } from '../lib/format.js';
import { here, param, partitionPath, setParams, topicPath, withParams } from '../lib/router.js';
import { badge, bar, button, code, gaps, html, link, muted, notice, pageSize, table } from '../lib/widgets.js';
import { useExport } from './export.js';
import { Filters, isSearch, searchParams } from './filters.js';
import { decodedPreview, RecordDetail, transactionBadge } from './record.js';
import { countsOffsets } from './topics.js';

/** The live tail keeps only this many rows. */
const rowsMax = 500;
const tailPauseMs = 500;

/** Updates the records whose transaction a later marker has ended. @param {Api.LogRecord[]} records the newest first */
function withOutcomes(records) {
  /** @type {Map<string, string>} the nearest later marker of each producer in each partition */
  const markers = new Map();
  return records.map((r) => {
    const producer = `${r.partition}:${r.batch.producerId}`;
    if (r.marker) markers.set(producer, r.marker);
    if (r.transaction !== 'open' || !markers.has(producer)) return r;
    return { ...r, transaction: markers.get(producer) === 'abort' ? 'aborted' : undefined };
  });
}

/** Runs a search step by step, until it has a page or is stopped. @param {string} path @param {boolean} live */
function useSearch(path, live) {
  const [found, setFound] = useState(/** @type {Api.Search} */ ({ records: [], cursor: '', scanned: 0, remaining: 0 }));
  const [running, setRunning] = useState(true);
  const [error, setError] = useState('');
  /** @param {AbortSignal} signal */
  async function search(signal) {
    let { cursor, records, scanned, undecoded, survey } = found;
    for (let wanted = pageSize; !signal.aborted && (live || wanted > 0);) {
      try {
        /** @type {Api.Search} */
        const step = await request('GET', withParams(path, { cursor, survey, limit: live ? rowsMax : wanted }), undefined, signal);
        records = live ? withOutcomes([...step.records.toReversed(), ...records].slice(0, rowsMax)) : [...records, ...step.records];
        [cursor, scanned, wanted] = [step.cursor, scanned + step.scanned, step.remaining > 0 ? wanted - step.records.length : 0];
        undecoded ??= step.undecoded;
        survey = step.survey;
        setFound({ ...step, records, scanned, undecoded });
        setError('');
        if (live || (wanted > 0 && step.scanned === 0)) await pause(step.remaining > 0 ? tailPauseMs / 5 : tailPauseMs);
      } catch (thrown) {
        if (signal.aborted) return;
        setError(asApiError(thrown).message);
        if (!asApiError(thrown).transient) break;
        await pause(4 * tailPauseMs);
      }
    }
    if (!signal.aborted) setRunning(false);
  }
  useEffect(() => {
    const controller = new AbortController();
    if (running) search(controller.signal);
    return () => controller.abort();
  }, [running]);
  return { ...found, running, setRunning, error };
}

/** Says how far a search has come, or which part of the topic is shown. @param {Api.Search} found @param {boolean} live */
function summary({ records, scanned, remaining }, live, sparse = false) {
  const shown = `${live && records.length === rowsMax ? 'Last ' : ''}${plural(records.length, 'record')}`;
  if (live) return remaining > 0 ? `${shown} · ${plural(remaining, 'offset')} behind` : shown;
  if (isSearch()) return `${shown} · searched ${count(scanned)} of ${count(scanned + remaining)} offsets`;
  if (remaining === 0) return shown;
  const part = { '': 'Newest', newest: 'Newest', oldest: 'Oldest' }[param('from')] ?? 'First';
  const total = count(records.length + remaining);
  return [`${part} ${count(records.length)} of `, sparse || param('from') === 'time' ? countsOffsets(`at most ${total}`) : total];
}

/** Offers to apply a search such as `total > 200` to the fields of the values. */
function filterOffer() {
  const text = param('text');
  if (param('where') || !/^\s*[\w.]+\s*([<>]=?|!?=)\s*\S/.test(text)) return null;
  return html`<div class="progress">
    <span>The search looks for this exact text.</span>
    <div class="actions">${button('Compare the field instead', () => setParams({ text: '', where: text }))}</div>
  </div>`;
}

/** @param {{topic: Api.Topic, path: string, live: boolean}} props */
function Results({ topic: { name: topic, sparse, missing: knownGaps }, path, live }) {
  const found = useSearch(path, live);
  const { records, cursor, scanned, remaining, missing, undecoded, hint, running, setRunning, error } = found;
  const exported = useExport(topic, path);
  const searching = !live && isSearch();
  const interrupted = !cursor || Boolean(missing) || (searching && remaining > 0);
  const pausable = live || (running ? searching || Boolean(error) : interrupted);
  return html`<div class="progress" aria-busy=${running && !cursor}>
      ${live && badge(running ? 'Live' : 'Paused', running ? 'ok' : '')}${searching && bar(scanned, scanned + remaining)}
      <span role=${live ? undefined : 'status'}>${summary(found, live, sparse)}</span>
      <div class="actions">
        ${pausable && button(running ? 'Stop' : 'Continue', () => setRunning(!running))}
        ${live ? button('Newest', () => setParams({ from: '' })) : button('Follow', () => setParams({ from: 'end', at: '', until: '' }))}
        ${!live && records.length > 0 && exported.control}
      </div>
    </div>
    ${exported.note}${error && error !== nodeDown && notice(sentence(error), 'bad')}${gaps(missing, knownGaps)}
    ${hint && notice(hint, 'warn')}${!running && records.length === 0 && filterOffer()}
    ${undecoded && notice(sentence(`${param('where') ? 'The filter passes over records that are not decoded' : 'Records that are not decoded were searched only as bytes'}, such as ${undecoded}`), 'warn')}
    ${table('Records', records, [
    ['Offset', (r) => link(here({ record: `${r.partition}:${r.offset}` }), count(r.offset)), 'num'],
    ['Partition', (r) => link(partitionPath(topic, r.partition), r.partition), 'num'], ['Timestamp', (r) => muted(time(r.timestamp))],
    ['Key', (r) => !r.marker && (r.decodedKey?.json ? code(r.decodedKey.json) : decodedPreview(r.key, r.keyBytes, r.decodedKey)), 'key'],
    ['Value', (r) => link(here({ record: `${r.partition}:${r.offset}` }), r.marker ? badge(`${r.marker} marker`, 'info') : [transactionBadge(r), decodedPreview(r.value, r.valueBytes, r.decodedValue)]), 'value'],
    ['Size', (r) => muted(size(r.keyBytes + r.valueBytes)), 'num minor'],
  ], { key: (r) => `${r.partition}:${r.offset}`, none: running ? 'Waiting for records…' : 'No records found.' })}
    ${!live && remaining > 0 && records.length > 0 && html`<footer>${button('Load more', () => setRunning(true))}</footer>`}`;
}

/** @param {Api.Topic} topic */
export function Records(topic) {
  const [searches, setSearches] = useState(0);
  const path = withParams(`${topicPath(topic.name)}/records`, Object.fromEntries(searchParams.map((p) => [p, param(p)])));
  return html`<section class="card records">
    ${h(Filters, { partitions: topic.partitions, search: () => setSearches(searches + 1) })}
    ${h(Results, { key: `${searches}${path}`, topic, path, live: param('from') === 'end' })}
    ${param('record') && h(RecordDetail, { key: param('record'), topic, position: param('record') })}
  </section>`;
}
