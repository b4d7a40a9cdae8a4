import { h } from 'preact';
import { useState } from 'preact/hooks';
import { request, useApi } from '../lib/api.js';
import { count, plural, sentence, sum } from '../lib/format.js';
import { ask, field, positionField, positionOf, select, withValue, withValues } from '../lib/forms.js';
import { groupPath, navigate, param, setParams, withParams } from '../lib/router.js';
import { badge, html, loaded, muted, notice, table } from '../lib/widgets.js';

const targets = [['earliest', 'Earliest'], ['latest', 'Latest'], ['time', 'A time'], ['offset', 'An offset'], ['shift', 'Current, shifted']];

/** @param {Api.OffsetChange} o */
const move = (o) => o.current < 0 ? 0 : o.offset - o.current;

/** @param {Api.OffsetChange} o */
const isValid = (o) => Number.isSafeInteger(o.offset) && o.offset >= 0;

/** @param {Api.OffsetChange} o */
function effect(o) {
  if (!isValid(o)) return badge('not an offset', 'bad');
  if (move(o) === 0) return muted(o.current < 0 ? 'first commit' : 'no change');
  return move(o) < 0 ? badge(`reads ${count(-move(o))} again`, 'info') : badge(`skips ${count(move(o))}`, 'warn');
}

/** @param {Api.OffsetChange} o */
const changes = (o) => o.offset !== o.current;

/** Only the members of a consumer group can be made to rejoin. @param {Api.Group} group */
export const mustStop = (group) => group.memberCount > 0 && !['classic', 'consumer'].includes(group.type);

/** Returns the warnings. @param {Api.Group} group @param {Api.OffsetChange[]} offsets @returns {Promise<string[]>} */
export const setOffsets = (group, offsets) =>
  request('PUT', withParams(groupPath(group.id, '/offsets'), { removeMembers: group.memberCount > 0 ? 'true' : '' }), { offsets })
    .then(({ warnings = [] }) => warnings.map((/** @type {string} */ text) => `The offsets were reset. Warning: ${text}`));

export const rebalanceNotice = () =>
  notice('The group is running. All its members pause for a rebalance, and continue from the committed offsets.', 'warn');

/**
 * Counts from the offsets that the group has now, which may be beyond those of the preview.
 * @param {Api.Group} group @param {Api.OffsetChange[]} rows
 */
function totalEffect(group, rows) {
  const committed = new Map(group.offsets.map((l) => [`${l.topic}-${l.partition}`, l.committed]));
  /** @param {Api.OffsetChange} o */
  const left = (o) => o.offset - (committed.get(`${o.topic}-${o.partition}`) ?? o.offset);
  const again = sum(rows.filter((o) => move(o) < 0), (o) => Math.max(0, -left(o)));
  const skipped = sum(rows.filter((o) => move(o) >= 0), (o) => Math.max(0, left(o)));
  return `On ${plural(rows.length, 'partition')}, the group will read ${plural(again, 'offset')} again and skip ${count(skipped)}.`;
}

/**
 * The preview, with each offset editable. Only the rows with a change are committed.
 * It is replaced when the members leave, so its parent shows the warnings.
 * @param {{group: Api.Group, planned: Api.OffsetChange[], warn: (texts: string[]) => void}} props
 */
function Plan({ group, planned, warn }) {
  const [texts, setTexts] = useState(planned.map((o) => String(o.offset)));
  const offsets = planned.map((o, i) => ({ ...o, offset: texts[i] === '' ? NaN : Number(texts[i]) }));
  const changed = offsets.filter(changes);
  return html`${table('Preview of the reset', [...offsets.entries()], [
    ['Partition', ([, o]) => `${o.topic}-${o.partition}`, 'name'], ['Committed', ([, o]) => count(o.current), 'num'],
    ['New offset', ([i, o]) => html`<input type="number" min="0" aria-label="New offset of ${o.topic}-${o.partition}" value=${texts[i]} onInput=${withValue((text) => setTexts(texts.with(i, text)))} />`, 'num'],
    ['Effect', ([, o]) => effect(o)],
  ], { none: 'The group has no committed offsets.' })}
    <footer>${muted('This is a preview. Nothing has changed.')}${ask('Reset offsets', {
  title: `Reset the offsets of ${group.id}?`, confirm: 'Reset', danger: true,
  body: html`<p>${totalEffect(group, changed)}${changed.length < offsets.length && ' The other partitions are left alone.'}</p>
    ${group.memberCount > 0 && rebalanceNotice()}`,
  submit: () => setOffsets(group, changed).catch((error) => [sentence(error.message)])
    .then((warnings) => warnings.length > 0 ? warn(warnings) : navigate(groupPath(group.id))),
}, 'primary', mustStop(group) || changed.length === 0 || !offsets.every(isValid))}</footer>`;
}

/** @param {Api.Group} group */
export function Reset(group) {
  const [previews, setPreviews] = useState(0);
  const [warnings, warn] = useState(/** @type {string[]} */ ([]));
  const [to, value, topic] = [param('to') || 'earliest', param('value'), param('topic')];
  /** @type {import('../lib/api.js').Resource<{offsets: Api.OffsetChange[]}>} */
  const plan = useApi(withParams(groupPath(group.id, '/reset'), { to, value, topic }), { every: 0, version: [previews, group.memberCount > 0] });
  const submit = withValues((values) => {
    setParams({ value: positionOf(to, values) });
    setPreviews(previews + 1);
  });
  return html`
    ${mustStop(group) && notice('Stop the group’s members before you reset it.', 'warn')}${warnings.map((text) => notice(text, 'warn'))}
    <section class="card">
      <form class="toolbar" onSubmit=${submit}>
        ${select('Topic', topic, [['', 'All'], ...group.topics.map((t) => [t, t])], (name) => setParams({ topic: name }))}
        ${select('Reset to', to, targets, (target) => setParams({ to: target, value: target === 'time' ? (Math.floor(Date.now() / 60_000) - 5) * 60_000 : 0 }))}
        ${(to === 'time' || to === 'offset') && positionField(to, value)}
        ${to === 'shift' && field('Shift by', { name: 'at', type: 'number', required: true, defaultValue: value })}
        <button>Preview</button>
      </form>
      ${loaded(plan.current ? plan : { current: false }, ({ offsets }) => h(Plan, { group, planned: offsets, warn }))}
    </section>`;
}
