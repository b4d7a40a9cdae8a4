import { h } from 'preact';
import { useApi } from '../lib/api.js';
import { Chart, timeSteps } from '../lib/chart.js';
import { count, duration, plural, relative, sentence, size } from '../lib/format.js';
import { withValue } from '../lib/forms.js';
import { askWithPlan } from '../lib/plan.js';
import { groupPath, param, setParams, withParams } from '../lib/router.js';
import { badge, button, card, code, empty, html, link, loaded, muted, notice, pageOf, pager, stats, table } from '../lib/widgets.js';
import { configChange } from './configs.js';
import { legend, offsetsOf, strip } from './ruler.js';

const settings = ['retention.ms', 'segment.ms'];
const whatIf = () => Object.fromEntries(settings.filter(param).map((key) => [key, param(key)]));
const discard = () => setParams(Object.fromEntries(settings.map((key) => [key, ''])));

/** @param {string} key @param {number} reported @param {number[]} stops ascending, except that the last may be -1 */
function slider(key, reported, stops) {
  const value = Number(param(key) || reported);
  const stop = value < 0 ? -1 : stops.findIndex((ms) => ms >= value);
  return html`<label class="slider">${code(key)}<b>${duration(value)}</b>
    <input type="range" max=${stops.length - 1} value=${stop < 0 ? stops.length - 1 : stop} aria-valuetext=${duration(value)}
      onInput=${withValue((index) => setParams({ [key]: stops[Number(index)] }))} />
  </label>`;
}

/** The oldest record's age rises until its segment is deleted, then falls by that segment's span. @param {Api.Retention} r */
function ageChart({ age, retentionMs, segmentMs, exact, checkIntervalMs }) {
  if (exact) segmentMs = age.most - retentionMs - checkIntervalMs;
  if (duration(age.most) === 'unlimited') return empty('The oldest record’s age has no limit.');
  const points = [0, 1, 2, 3].flatMap((n) => [[n * segmentMs, age.most - segmentMs, retentionMs], [(n + 1) * segmentMs, age.most, retentionMs]]);
  return h(Chart, { label: sentence(age.says), series: ['Oldest record', 'retention.ms'], points, steps: timeSteps, format: duration, formatX: duration });
}

/** @param {string} topic @param {Api.Retention} r */
function whatIfCard(topic, r) {
  const changes = Object.entries(whatIf());
  return card('What if', html`<div class="body stack">
    ${slider('retention.ms', r.retentionMs, [...timeSteps, -1])}${!r.exact && slider('segment.ms', r.segmentMs, timeSteps)}
    <p class="muted">${sentence(r.age.says)}</p>
    <div class="actions">
      ${askWithPlan('Apply to topic', {
    title: `Change the retention of all partitions of ${topic}?`, confirm: 'Apply', done: discard, ...configChange(topic, whatIf()),
  }, '', changes.length === 0)}
      ${button('Discard', discard, '', changes.length === 0)}
    </div>
  </div>`, changes.length > 0 ? badge('Preview, not applied', 'warn') : muted('The topic’s current values'));
}

/** @param {Api.RetainedSegment} s @param {number} now */
const deletion = (s, now) => s.goesBy ? 'at the next check' : s.earliest < 0 ? 'not by age' : relative(Math.max(s.earliest, now + 1000), now);

/** @param {Api.Retention} r */
const scheduleCard = ({ segments, now }) => card('What goes next', html`
  <div class="body">${strip(segments, (s) => s.goesBy ? 'bad' : 'info')}</div>
  ${table('Retention of each segment', pageOf(segments), [
    ['Offsets', (s) => [offsetsOf(s), ' ', s.location && badge(s.location, '')]], ['Size', (s) => size(s.bytes), 'num'], ['Deleted', (s) => badge(deletion(s, now), s.goesBy ? 'bad' : '')],
    ['Rule', (s) => (s.goesBy ? [s.goesBy] : s.keptBy)?.map((rule) => html`<div>${rule.setting && code(`${rule.setting}=${rule.value} `)}${muted(rule.says)}</div>`), 'text'],
  ])}${pager(segments.length)}`, legend({ bad: 'Deleted at the next check', info: 'Kept' }));

/** @param {Api.RemoteStatus} remote @param {number} now */
const tiers = ({ bytes, segments, localStartOffset, lagBytes, lastFailure }, now) => [
  stats({ 'In remote storage': `${size(bytes)} in ${plural(segments, 'segment')}`, 'First local offset': count(localStartOffset), 'Upload lag': size(lagBytes) }),
  lastFailure && notice(`Remote storage last failed ${relative(lastFailure.at, now)}: ${lastFailure.error}`, 'warn'),
];

/** @param {Api.Hold} hold @param {number} now */
const holdCard = ({ groups, heldBytes, capAt, capInBytes, diskFilling }, now) => card('Held for groups', html`
  <div class="body stack">
    ${diskFilling && notice('The disk is almost full, so retention deletes unread records.', 'warn')}
    ${stats({
    'Held beyond retention': size(heldBytes), 'Time cap reached': capAt < 0 ? 'not applicable' : relative(Math.max(capAt, now + 1000), now),
    'Size cap reached': capInBytes < 0 ? 'not applicable' : `after ${size(capInBytes)} more`,
  })}
  </div>
  ${table('Groups that retention waits for', groups, [
    ['Group', (g) => link(groupPath(g.group), g.group)], ['Holds', (g) => size(g.heldBytes), 'num'],
    ['Committed offset', (g) => g.unknown ? muted(`unknown: ${g.unknown}`) : g.committed < 0 ? muted('none') : count(g.committed), 'text'],
  ])}`, code('retention.hold.groups'));

/** @param {import('./partition.js').PartitionProps} props */
export function Retention({ topic, path }) {
  /** @type {import('../lib/api.js').Resource<Api.Retention>} */
  const resource = useApi(withParams(`${path}/retention`, whatIf()));
  return loaded(resource, (r) => {
    /** @param {number} ms */
    const age = (ms) => ms > 0 ? duration(Math.max(0, r.now - ms)) : 'no records';
    return html`
      ${stats({
    'Oldest record now': age(r.oldestTimestamp), 'After the next check': age(r.oldestKeptTimestamp), 'Maximum age': duration(r.age.most),
    'Next deletion': deletion(r.segments[0], r.now), 'Checked every': duration(r.checkIntervalMs),
  })}
      ${r.exact && notice(html`${code('retention.exact=true')} ${sentence(r.exact.says)}`)}
      ${r.hold && holdCard(r.hold, r.now)}
      ${r.remote && tiers(r.remote, r.now)}
      ${r.cleanupPolicy.includes('delete') && html`<div class="columns">
        ${whatIfCard(topic, r)}${card('Age of the oldest record', ageChart(r), muted('Upper bound under steady traffic'))}
      </div>`}
      ${scheduleCard(r)}`;
  });
}
