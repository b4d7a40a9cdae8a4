import { useState } from 'preact/hooks';
import { useApi } from '../lib/api.js';
import { count, plural, size, time } from '../lib/format.js';
import { positionField, positionOf, select, withValues } from '../lib/forms.js';
import { param, recordPath, setParams, withParams } from '../lib/router.js';
import { badge, card, code, html, link, loaded, muted, table } from '../lib/widgets.js';
import { strip } from './ruler.js';

/** @import { PartitionProps } from './partition.js' */

/** @param {Api.IndexSearch} search @param {boolean} timed */
function indexSearch({ target, entries, probes, result }, timed) {
  const [name, key, value, show] = timed ? ['time index', 'Timestamp', 'Offset', time] : ['offset index', 'Offset', 'Byte', count];
  const floor = probes.findLast((p) => !p.above);
  return html`<p class="body">
      The ${name} has ${plural(entries, 'entry', 'entries')}.${' '}
      ${floor ? `A binary search finds the last one at or before ${show(target)}. It points to` : `None is at or before ${show(target)}, so the search starts at`}${' '}
      <b>${value.toLowerCase()} ${count(result)}</b>.
    </p>
    ${probes.length > 0 && table(`Comparisons in the ${name}`, probes, [
    ['Step', (p) => probes.indexOf(p) + 1], [key, (p) => show(p.key), 'num'], [value, (p) => count(p.value), 'num'],
    ['Result', (p) => p === floor ? badge('closest entry', 'ok') : muted(p.above ? '← look earlier' : 'look later →')],
  ])}`;
}

/** @param {PartitionProps} props @param {Api.Lookup} found */
const steps = ({ topic, partition, log }, found) => html`
  ${card('1. Pick the segment', html`<div class="body stack">
    <p>${code(found.file)} is the first segment with a record at or after that ${found.timeIndex ? 'time' : 'offset'}.</p>
    ${strip(log.segments, (s) => s.baseOffset === found.segment ? 'chosen' : 'plain')}
  </div>`)}
  <div class="columns">
    ${card('2. Search the index', [found.timeIndex && indexSearch(found.timeIndex, true), indexSearch(found.offsetIndex, false)])}
    ${card('3. Scan the batches', html`<p class="body">
        ${found.removed && 'That offset no longer has a record, so a consumer gets the next record. '}
        From there the broker reads ${plural(found.scannedCount, 'batch header')} of this ${size(found.fileBytes)} file, and arrives at${' '}
        ${link(recordPath(topic, partition, found.offset), `offset ${count(found.offset)}`)}.
      </p>
      ${table('Scanned batches', found.scanned, [
    ['Byte', (b) => count(b.position), 'num'], ['Offsets', (b) => `${count(b.baseOffset)}–${count(b.lastOffset)}`, 'num'], ['Size', (b) => size(b.bytes), 'num'],
    ['Result', (b) => b === found.scanned.at(-1) ? badge('found', 'ok') : muted('skip')],
  ])}`)}
  </div>`;

/** @param {PartitionProps} props */
export function Find(props) {
  const { path, log } = props;
  const [example] = useState(String(Math.floor(0.45 * log.logStartOffset + 0.55 * log.highWatermark)));
  const [searches, setSearches] = useState(0);
  const [by, at] = [param('by') || 'offset', param('at') || example];
  /** @type {import('../lib/api.js').Resource<Api.Lookup>} */
  const lookup = useApi(withParams(`${path}/find`, { [by === 'time' ? 'timestamp' : 'offset']: at }), { every: 0, version: searches });
  const submit = withValues((values) => {
    setParams({ at: positionOf(by, values) });
    setSearches(searches + 1);
  });
  return html`<form class="card toolbar" onSubmit=${submit}>
      ${select('Find by', by, [['offset', 'Offset'], ['time', 'Time']], (kind) => setParams({ by: kind, at: kind === 'time' ? log.segments[0].largestTimestamp : '' }))}
      ${positionField(by, at)}<button class="primary">Find</button>
    </form>
    ${loaded(lookup, (found) => steps(props, found))}`;
}
