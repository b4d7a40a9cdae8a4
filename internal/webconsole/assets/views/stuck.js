import { h } from 'preact';
import { useState } from 'preact/hooks';
import { count, duration, plural, sentence } from '../lib/format.js';
import { DialogForm, Modal } from '../lib/forms.js';
import { recordPath } from '../lib/router.js';
import { button, card, html, link, muted, notice, table } from '../lib/widgets.js';
import { mustStop, rebalanceNotice, setOffsets } from './reset.js';

const shownMax = 10;

/**
 * The partitions on which a running group does not advance. The dialog keeps the record for which it was opened.
 * @param {Api.Group} group
 */
export function Stuck(group) {
  const [chosen, choose] = useState(/** @type {Api.StuckRecord | null} */ (null));
  const [warnings, warn] = useState(/** @type {string[]} */ ([]));
  const { stuck = [], allowed } = group;
  const close = () => choose(null);
  /** @type {import('../lib/widgets.js').Column<Api.StuckRecord>[]} */
  const columns = [
    ['Partition', (s) => `${s.topic}-${s.partition}`, 'name'], ['No progress for', (s) => duration(s.seconds * 1000), 'num'],
    ['Next record', (s) => link(recordPath(s.topic, s.partition, s.offset), `Offset ${count(s.offset)}`), 'num'],
  ];
  if (allowed.includes('Read')) columns.push(['Change', (s) => button('Skip this record', () => choose(s), 'quiet'), 'num']);
  /** @param {Api.StuckRecord} s */
  const dialog = ({ topic, partition, committed, offset }) =>
    h(Modal, { title: `Skip offset ${offset} of ${topic}-${partition}?`, close }, h(DialogForm, {
    close, confirm: 'Skip', danger: true, blocked: mustStop(group),
    body: html`<p>${group.id} will never process this record, which stays in the topic. The other partitions are left alone.</p>
      <p>Check the consumers’ logs first: one that commits seldom, or has just started, also looks stuck.</p>
      ${mustStop(group) ? notice('Stop the group’s members first.', 'warn') : group.memberCount > 0 && rebalanceNotice()}`,
    submit: () => setOffsets(group, [{ topic, partition, current: committed, offset: offset + 1 }]).then(warn),
  }));
  const more = stuck.length > shownMax && html`<footer>${muted(`And ${count(stuck.length - shownMax)} more.`)}</footer>`;
  return html`${warnings.map((text) => notice(sentence(text), 'warn'))}
    ${stuck.length > 0 && card(`Stuck on ${plural(stuck.length, 'partition')}`,
    [table('Stuck partitions', stuck.slice(0, shownMax), columns), more],
    muted('The group has members, but its committed offset does not advance'))}
    ${chosen && dialog(chosen)}`;
}
