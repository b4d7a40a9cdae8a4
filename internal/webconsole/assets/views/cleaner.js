import { h } from 'preact';
import { request, useApi } from '../lib/api.js';
import { count, plural, relative, sentence, size } from '../lib/format.js';
import { ask } from '../lib/forms.js';
import { param, recordPath, setParams, withParams } from '../lib/router.js';
import { badge, button, card, html, link, loaded, muted, notice, pageOf, pager, stats, table } from '../lib/widgets.js';
import { preview } from './record.js';
import { legend, strip } from './ruler.js';

/** @import { Resource } from '../lib/api.js' */
/** @import { PartitionProps } from './partition.js' */

/** A longer gap is drawn as one cell with its length. */
const gapCellsMax = 24;
const keyBytesMax = 64;

/** @param {Api.Verdict} r */
const why = (r) => ({
  latest: 'The latest cleanable value of its key',
  tombstone: `A tombstone, kept until its delete horizon ${relative(r.deleteHorizon ?? 0)}`,
  marker: 'A transaction marker, which goes only after its records',
  uncleanable: 'Beyond the part that a pass cleans',
  superseded: `Superseded by offset ${count(r.supersededBy)}`,
  expired: `A tombstone whose delete horizon was ${relative(r.deleteHorizon ?? 0)}`,
  aborted: 'Its transaction was aborted',
  keyless: 'It has no key',
})[r.reason];

/** @param {Api.Verdict} r */
const tone = (r) => r.drop ? 'bad' : ({ latest: 'ok', tombstone: 'warn' })[r.reason] ?? 'plain';

/** @param {number} length */
const gap = (length) => length > gapCellsMax ? html`<i class="gap long">${count(length)} removed</i>` : Array.from({ length }, () => html`<i class="gap" />`);

/** @param {Api.CleanerPreview} pass */
function offsetGrid({ records, from, next }) {
  const drops = records.filter((r) => r.drop).length;
  const summary = `Of these ${plural(records.length, 'record')}, a pass keeps ${count(records.length - drops)} and drops ${count(drops)}. Gaps: ${plural(next - from - records.length, 'offset')}.`;
  /** @param {number} i */
  const after = (i) => i < 0 ? from : records[i].offset + 1;
  return html`<p role="status">${summary}</p>
    <div class="cells" role="img" aria-label="One cell per offset, from ${from}">
      ${records.map((r, i) => [gap(r.offset - after(i - 1)), html`<i class=${tone(r)} title="${r.offset}: ${why(r)}" />`])}${gap(next - after(records.length - 1))}
    </div>
    <div class="cell-legend">${legend({ ok: 'Keep', bad: 'Drop', warn: 'Tombstone', plain: 'Not cleaned', gap: 'Gap' })}</div>`;
}

/** @param {PartitionProps & {report: Api.Cleaner}} props */
function Pass({ topic, partition, path, log, report }) {
  /** @type {Resource<Api.CleanerPreview>} */
  const resource = useApi(withParams(`${path}/cleaner/preview`, { from: param('from') }), { every: 0, version: [report.lastEnd, report.firstUncleanableOffset] });
  /** @param {string} text @param {number} from */
  const jump = (text, from) => button(text, () => setParams({ from, skip: '' }), 'quiet', from >= log.highWatermark);
  return card('What a pass keeps and drops', loaded(resource, (pass) => html`
    ${pass.partial && notice('This preview read only the start of the dirty part. A pass may drop more.', 'warn')}
    <div class="body stack">${offsetGrid(pass)}</div>
    ${table('Records in the pass', pageOf(pass.records), [
    ['Offset', (r) => link(recordPath(topic, partition, r.offset), count(r.offset)), 'num'],
    ['Key', (r) => preview(r.key, atob(r.key ?? '').length === keyBytesMax ? Infinity : 0), 'key'],
    ['Decision', (r) => badge(r.drop ? 'drop' : 'keep', tone(r))], ['Reason', why, 'text'],
  ], { none: 'No records.' })}${pager(pass.records.length)}`),
  html`<div class="actions">${jump('Log start', log.logStartOffset)}${jump('Dirty part', report.firstDirtyOffset)}${jump('Later offsets', resource.data?.next ?? Infinity)}</div>`);
}

/** @param {PartitionProps} props @param {Api.Cleaner} r */
const partsCard = ({ topic, partition, path, log }, r) => card('Clean and dirty parts', html`<div class="body stack">
    ${strip(log.segments, (s) => s.baseOffset >= r.firstUncleanableOffset ? 'plain' : s.endOffset <= r.firstDirtyOffset ? 'ok' : 'warn')}
    ${legend({ ok: 'Clean', warn: 'Dirty', plain: 'Not cleanable yet' })}
    <p>${sentence(r.says)} ${muted(`Tombstones stay for ${r.tombstones}.`)}</p>
    ${r.error ? notice(`The last pass failed: ${r.error}`, 'bad') : r.lastDid && notice(`Last pass: ${r.lastDid}.`, 'ok')}
  </div>`, log.allowed.includes('AlterConfigs') && ask('Run the cleaner', {
  title: `Compact ${topic}-${partition} now?`, confirm: 'Compact', danger: true, submit: () => request('POST', `${path}/cleaner`),
  body: html`<p>This removes superseded records from the leader’s replica without waiting for the dirty ratio. It cannot be undone.</p>`,
}, 'primary', r.running || r.dirtyBytes === 0));

/** @param {PartitionProps} props */
export function Cleaner(props) {
  /** @type {Resource<Api.Cleaner>} */
  const resource = useApi(`${props.path}/cleaner`, { every: 1000 });
  return loaded(resource, (report) => [
    stats({
      Clean: size(report.cleanBytes), Dirty: size(report.dirtyBytes), 'Dirty ratio': report.dirtyRatio.toFixed(2),
      'Last pass': report.running ? 'running' : report.lastEnd ? relative(report.lastEnd) : 'none yet',
    }),
    partsCard(props, report), h(Pass, { ...props, report }),
  ]);
}
