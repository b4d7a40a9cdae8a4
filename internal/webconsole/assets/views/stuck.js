import { h } from 'preact';
import { useState } from 'preact/hooks';
import { count, duration, plural, sentence } from '../lib/format.js';
import { Modal } from '../lib/forms.js';
import { planForm } from '../lib/plan.js';
import { recordPath } from '../lib/router.js';
import { button, card, html, link, muted, notice, table } from '../lib/widgets.js';
import { settingOffsets } from './reset.js';

const shownMax = 10;

const resumeAdvice = 'If your application has paused the partition, resume it or restart the consumer.';

const causes = {
  retries: 'Fetches the record again and again.',
  stopped: 'Got the record, and has stopped fetching.',
  paused: `Does not fetch from the partition. ${resumeAdvice}`,
};

/** @param {{topic: string, partition: number}} p */
const nameOf = (p) => `${p.topic}-${p.partition}`;

/** @param {Api.StuckRecord} s */
const canSkip = (s) => s.cause !== 'paused';

/** @param {{group: Api.Group, record: Api.StuckRecord, close: () => void, skipped: (warnings: string[]) => void}} props */
function SkipDialog({ group, record, close, skipped }) {
  const { topic, partition, committed, offset } = record;
  const passesOthers = record.cause === 'retries' && offset > Math.max(committed, record.unread.logStartOffset);
  return h(Modal, { title: `Skip offset ${offset} of ${nameOf(record)}?`, close }, planForm({
    close, confirm: 'Skip',
    inputs: html`<p>${group.id} will never process this record, which stays in the topic. The other partitions are left alone.</p>
      ${passesOthers && html`<p>The consumer has got past the records before it, so those are committed too.</p>`}
      <p>Read the consumer’s log first: it may be failing on a later record of the same batch.</p>`,
    ...settingOffsets(group.id, [{ topic, partition, current: committed, offset: offset + 1 }], skipped),
  }));
}

/**
 * The partitions on which a running group does not advance. The dialog keeps the record for which it was opened.
 * @param {Api.Group} group
 */
export function Stuck(group) {
  const [chosen, choose] = useState(/** @type {Api.StuckRecord | null} */ (null));
  const [last, setLast] = useState(/** @type {{record: Api.StuckRecord, warnings: string[]} | null} */ (null));
  const stuck = (group.stuck ?? []).toSorted((a, b) => Number(canSkip(b)) - Number(canSkip(a)));
  /** @type {import('../lib/widgets.js').Column<Api.StuckRecord>[]} */
  const columns = [
    ['Partition', nameOf, 'name'],
    ['Client', (s) => html`<b>${s.client.clientId}</b> ${muted(s.client.host)}<div>${causes[s.cause]}</div>`, 'text'],
    ['No progress for', (s) => duration(s.seconds * 1000), 'num'],
    ['Next record', (s) => link(recordPath(s.topic, s.partition, s.offset), `Offset ${count(s.offset)}`), 'num'],
  ];
  if (group.allowed.includes('Read') && stuck.some(canSkip)) {
    columns.push(['Change', (s) => canSkip(s) && button('Skip this record', () => choose(s), 'quiet'), 'num']);
  }
  const more = stuck.length > shownMax && html`<footer>${muted(`And ${count(stuck.length - shownMax)} more.`)}</footer>`;
  return html`${last && skipNotices(group, last.record, last.warnings)}
    ${stuck.length > 0 && card(`Stuck on ${plural(stuck.length, 'partition')}`,
    [table('Stuck partitions', stuck.slice(0, shownMax), columns), more])}
    ${chosen && h(SkipDialog, {
    group, record: chosen, close: () => choose(null), skipped: (warnings) => setLast({ record: chosen, warnings }),
  })}`;
}

/**
 * The advice stays until the group has got further.
 * @param {Api.Group} group @param {Api.StuckRecord} record @param {string[]} warnings
 */
function skipNotices(group, record, warnings) {
  const resumed = group.offsets.some((l) => nameOf(l) === nameOf(record) && l.committed > record.offset + 1);
  return [
    notice(`Skipped offset ${count(record.offset)} of ${nameOf(record)}. ${resumed ? 'The group has moved on.' : resumeAdvice}`, 'ok'),
    warnings.map((text) => notice(sentence(text), 'warn')),
  ];
}
