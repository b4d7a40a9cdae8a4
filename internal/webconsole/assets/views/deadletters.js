import { h } from 'preact';
import { useState } from 'preact/hooks';
import { request } from '../lib/api.js';
import { asText, decode } from '../lib/bytes.js';
import { count, plural, sum } from '../lib/format.js';
import { checkbox, opens } from '../lib/forms.js';
import { planForm } from '../lib/plan.js';
import { groupPath, recordPath, withParams } from '../lib/router.js';
import { button, html, notice } from '../lib/widgets.js';

/** @typedef {{topic: string, partition: number, offset: number}} Position */
/** @typedef {{group: string, topic: string, partition: number, offset: number}} Origin */

/** @param {string[]} first @param {number} all */
const named = (first, all) => first.join(', ') + (all > first.length ? ` and ${count(all - first.length)} more` : '');

/** @param {Api.Redrive} report */
const goneNotice = ({ gone, firstGone }) =>
  gone > 0 && notice(`The original is gone for ${plural(gone, 'dead letter')}: ${named(firstGone, gone)}.`, 'warn');

/** @param {Api.LeftOut} left */
const leftOutNotice = (left) => notice(`Left out ${plural(left.count, 'dead letter')} ${left.cause}: ${named(left.first, left.count)}.`, 'warn');

/** @param {Api.Redrive[]} steps @param {() => void} close */
function outcome(steps, close) {
  const last = steps[steps.length - 1]; // each step looks at the held dead letters again
  const leftOut = steps.flatMap((step) => step.leftOut.filter((left) => !left.held || step === last));
  const sent = sum(steps, (step) => step.sent);
  return html`<div class="stack">${sent > 0 ? notice(`Sent ${plural(sent, 'record')} back.`, 'ok') : notice('No record was sent back.', 'warn')}
    ${leftOut.map(leftOutNotice)}${goneNotice(last)}
    ${last.held > 0 && html`<p>A later run can still send ${plural(last.held, 'dead letter')}.</p>`}
    <div class="actions end">${button('Done', close, 'primary')}</div></div>`;
}

/** @param {{id: string, only?: Position, close: () => void}} props only is the one dead letter to send */
function Redrive({ id, only, close }) {
  const path = withParams(groupPath(id, '/redrive'), only ?? {});
  const [copies, setCopies] = useState(false);
  const [skip, setSkip] = useState(false);
  const [steps, setSteps] = useState(/** @type {Api.Redrive[]} */ ([]));
  /** The confirmation covers the further steps, which end where the plan has ended. @param {Api.Redrive} first @param {Api.Proposal<Api.RedrivePlan>} plan */
  async function done(first, plan) {
    const all = [first];
    while (all[all.length - 1].unfinished) all.push(await request('POST', path, plan.body));
    setSteps(all);
  }
  if (steps.length > 0) return outcome(steps, close);
  return planForm({
    close, done, stays: true, confirm: 'Send back', change: { method: 'POST', path, body: { copies, skip } },
    show: ({ details }, lines) => [
      lines,
      (copies || Object.keys(details.copies).length > 0) && checkbox('If the original is gone, send the dead letter’s copy', copies, setCopies),
      (skip || details.held > 0) && checkbox('Give up those that cannot be sent now', skip, setSkip),
    ],
  });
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
