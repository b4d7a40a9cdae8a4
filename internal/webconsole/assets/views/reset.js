import { h } from 'preact';
import { useState } from 'preact/hooks';
import { useApi } from '../lib/api.js';
import { count, sentence } from '../lib/format.js';
import { field, positionField, positionOf, select, withValue, withValues } from '../lib/forms.js';
import { askWithPlan, usePlan } from '../lib/plan.js';
import { groupPath, navigate, param, setParams, withParams } from '../lib/router.js';
import { badge, empty, html, loaded, muted, notice, table } from '../lib/widgets.js';

/** @import { Resource } from '../lib/api.js' */

const targets = [['earliest', 'Earliest'], ['latest', 'Latest'], ['time', 'A time'], ['offset', 'An offset'], ['shift', 'Current, shifted']];

/** @param {Api.OffsetChange} o */
const isValid = (o) => Number.isSafeInteger(o.offset) && o.offset >= 0;

/** @param {Api.GroupMove} m */
function effect(m) {
  if (m.obstacle) return badge('beyond the end', 'bad');
  if (m.skips > 0) return badge(`skips ${count(m.skips)}`, 'warn');
  if (m.repeats > 0) return badge(`reads ${count(m.repeats)} again`, 'info');
  return muted(m.changes && m.committed < 0 ? 'first commit' : 'no change');
}

/**
 * The props of a PlanForm that sets offsets. The plan says whether the group has members, so they may be removed.
 * @param {string} id @param {Api.OffsetChange[]} offsets @param {(warnings: string[]) => unknown} done
 */
export const settingOffsets = (id, offsets, done) => ({
  change: { method: 'PUT', path: withParams(groupPath(id, '/offsets'), { removeMembers: 'true' }), body: { offsets } },
  danger: true,
  /** @param {{warnings?: string[]}} result */
  done: ({ warnings = [] }) => done(warnings.map((text) => `The offsets were reset. Warning: ${text}`)),
});

/**
 * The new offsets, each editable, with what follows from them.
 * @param {{id: string, proposed: Api.OffsetChange[], warn: (texts: string[]) => void}} props
 */
function Offsets({ id, proposed, warn }) {
  const [texts, setTexts] = useState(proposed.map((o) => String(o.offset)));
  const offsets = proposed.map((o, i) => ({ ...o, offset: texts[i] === '' ? NaN : Number(texts[i]) }));
  const setting = settingOffsets(id, offsets, (warnings) => warnings.length > 0 ? warn(warnings) : navigate(groupPath(id)));
  /** @type {Resource<Api.Proposal<Api.Reset>>} */
  const { data: plan, error } = usePlan(offsets.every(isValid) ? setting.change : null);
  const moves = plan?.details.moves ?? [];
  const problem = error?.message ?? plan?.obstacle;
  /** @param {number} i @param {Api.OffsetChange} o */
  const input = (i, o) => html`<input type="number" min="0" aria-label="New offset of ${o.topic}-${o.partition}" value=${texts[i]}
    onInput=${withValue((text) => setTexts(texts.with(i, text)))} />`;
  const resetButton = askWithPlan('Reset offsets', { title: `Reset the offsets of ${id}?`, confirm: 'Reset', ...setting },
    'primary', Boolean(problem) || !moves.some((m) => m.changes));
  return html`${table('Preview of the reset', [...offsets.entries()], [
    ['Partition', ([, o]) => `${o.topic}-${o.partition}`, 'name'], ['Committed', ([i, o]) => count(moves[i]?.committed ?? o.current), 'num'],
    ['New offset', ([i, o]) => input(i, o), 'num'],
    ['Effect', ([i, o]) => isValid(o) ? moves[i] && effect(moves[i]) : badge('not an offset', 'bad')],
  ], { none: 'The group has no committed offsets.' })}
    ${problem && notice(sentence(problem), 'bad')}
    <footer>${muted('This is a preview. Nothing has changed.')}${resetButton}</footer>`;
}

/** @param {Api.Group} group */
export function Reset({ id, topics }) {
  const [previews, setPreviews] = useState(0);
  const [edited, setEdited] = useState(false); // the position in the form is not the one of the preview
  const [warnings, warn] = useState(/** @type {string[]} */ ([]));
  const [to, value, topic] = [param('to') || 'earliest', param('value'), param('topic')];
  /** @type {Resource<{offsets: Api.OffsetChange[]}>} */
  const proposed = useApi(withParams(groupPath(id, '/reset'), { to, value, topic }), { every: 0, version: previews });
  const submit = withValues((values) => {
    setParams({ value: positionOf(to, values) });
    setPreviews(previews + 1);
    setEdited(false);
  });
  /** @param {string} target */
  function chooseTarget(target) {
    setParams({ to: target, value: target === 'time' ? (Math.floor(Date.now() / 60_000) - 5) * 60_000 : 0 });
    setEdited(false);
  }
  /** @param {Event} event */
  const noteEdit = ({ target }) => target instanceof HTMLInputElement && setEdited(true);
  return html`
    ${warnings.map((text) => notice(text, 'warn'))}
    <section class="card">
      <form class="toolbar" onSubmit=${submit} onInput=${noteEdit}>
        ${select('Topic', topic, [['', 'All'], ...topics.map((t) => [t, t])], (name) => setParams({ topic: name }))}
        ${select('Reset to', to, targets, chooseTarget)}
        ${(to === 'time' || to === 'offset') && positionField(to, value)}
        ${to === 'shift' && field('Shift by', { name: 'at', type: 'number', required: true, defaultValue: value })}
        <button>Preview</button>
      </form>
      ${edited ? empty('Choose Preview to see the offsets for this position.')
    : loaded(proposed.current ? proposed : { current: false }, ({ offsets }) => h(Offsets, { id, proposed: offsets, warn }))}
    </section>`;
}
