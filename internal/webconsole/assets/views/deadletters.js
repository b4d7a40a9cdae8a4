import { h } from 'preact';
import { useState } from 'preact/hooks';
import { request, useApi } from '../lib/api.js';
import { asText, decode } from '../lib/bytes.js';
import { count, plural, sum } from '../lib/format.js';
import { checkbox, DialogForm, opens } from '../lib/forms.js';
import { groupPath, recordPath, withParams } from '../lib/router.js';
import { button, html, loaded, notice } from '../lib/widgets.js';

/** @import { Resource } from '../lib/api.js' */
/** @typedef {{topic: string, partition: number, offset: number}} Position */
/** @typedef {{group: string, topic: string, partition: number, offset: number}} Origin */

const groupsShown = 10;

/** @param {string[]} groups */
function othersNotice(groups) {
  if (groups.length === 0) return html`<p>No other group that you may describe has offsets there.</p>`;
  const more = groups.length > groupsShown ? ` and ${count(groups.length - groupsShown)} more` : '';
  return notice(`These other groups will get the records again: ${groups.slice(0, groupsShown).join(', ')}${more}.`, 'warn');
}

/** @param {string[]} first @param {number} all */
const named = (first, all) => first.join(', ') + (all > first.length ? ` and ${count(all - first.length)} more` : '');

/** @param {Api.Redrive} report */
const goneNotice = ({ gone, firstGone }) =>
  gone > 0 && notice(`The original is gone for ${plural(gone, 'dead letter')}: ${named(firstGone, gone)}.`, 'warn');

/** @param {string} verb @param {Api.LeftOut} left */
const leftOutNotice = (verb, left) =>
  notice(`${verb} ${plural(left.count, 'dead letter')} ${left.cause}: ${named(left.first, left.count)}.`, 'warn');

/** @param {number} held */
const heldNote = (held) => held > 0 && html`<p>A later run can still send ${plural(held, 'dead letter')}.</p>`;

/** @param {{id: string, only?: Position, close: () => void}} props only is the one dead letter to send */
function Redrive({ id, only, close }) {
  const path = withParams(groupPath(id, '/redrive'), only ?? {});
  /** @type {Resource<Api.RedrivePlan>} */
  const plan = useApi(path, { every: 0 });
  const [copies, setCopies] = useState(false);
  const [steps, setSteps] = useState(/** @type {Api.Redrive[]} */ ([]));
  async function submit() {
    /** @type {Api.Redrive[]} */
    const done = [];
    do done.push(await request('POST', path, { ends: plan.data?.ends, copies }));
    while (done[done.length - 1].unfinished);
    setSteps(done);
  }
  if (steps.length > 0) {
    const last = steps[steps.length - 1]; // each step looks at the held dead letters again
    const leftOut = steps.flatMap((step) => step.leftOut.filter((left) => !left.held || step === last));
    return html`<div class="stack">${notice(`Sent ${plural(sum(steps, (step) => step.sent), 'record')} back.`, 'ok')}
      ${leftOut.map((left) => leftOutNotice('Left out', left))}${goneNotice(last)}${heldNote(last.held)}
      <div class="actions end">${button('Done', close, 'primary')}</div></div>`;
  }
  /** @param {Api.Redrive} p */
  const isEmpty = (p) => Object.keys(p.records).length === 0 && p.gone === 0 && p.leftOut.length === 0 && !p.unfinished;
  const nothing = only
    ? 'This dead letter has been sent back or left out for good.'
    : 'The group has no dead letters that have not been sent back.';
  /** @param {Api.RedrivePlan} p */
  const preview = (p) => isEmpty(p) ? html`<p>${nothing}</p>` : [
    Object.entries(p.records).map(([topic, n]) =>
      html`<p>This sends <b>${plural(n, 'record')}</b> back to <b>${topic}</b>, with the original key, value and headers.</p>`),
    goneNotice(p),
    Object.keys(p.copies).length > 0 &&
      checkbox(`Send the copies in ${count(sum(Object.values(p.copies), (n) => n))} of them`, copies, setCopies),
    p.leftOut.map((left) => leftOutNotice('This leaves out', left)), !copies && heldNote(p.held),
    othersNotice(p.otherGroups), p.unfinished && notice('There are more dead letters. Send them in another run.'),
  ];
  return h(DialogForm, { close, stays: true, confirm: 'Send back', submit,
    body: loaded(plan, preview), blocked: !plan.data || isEmpty(plan.data) });
}

/** @param {string} id of a share group with a dead-letter topic */
export const redriveButton = (id) =>
  opens('Send dead letters back', `Send the dead letters of ${id} back?`, (close) => h(Redrive, { id, close }));

/** Returns null unless the record is a dead letter. @param {Api.LogRecord['headers']} headers @returns {Origin | null} */
export function originOf(headers) {
  const [group, topic, partition, offset] = ['group', 'topic', 'partition', 'offset']
    .map((name) => asText(decode(headers.findLast(({ key }) => key === `__dlq.errors.${name}`)?.value ?? '')) ?? '');
  return topic && /^\d+$/.test(partition) && /^\d+$/.test(offset)
    ? { group, topic, partition: Number(partition), offset: Number(offset) } : null;
}

/** @param {Origin} origin @param {Position} only the dead letter itself */
export const deadLetterActions = (origin, only) => [
  opens('Send back', `Send this record back to ${origin.topic}?`, (close) => h(Redrive, { id: origin.group, only, close })),
  html`<a class="button" href=${recordPath(origin.topic, origin.partition, origin.offset)}>Open the original</a>`,
];
