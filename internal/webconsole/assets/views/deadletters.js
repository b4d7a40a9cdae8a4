import { h } from 'preact';
import { useState } from 'preact/hooks';
import { request, useApi } from '../lib/api.js';
import { asText, decode } from '../lib/bytes.js';
import { count, plural, sum } from '../lib/format.js';
import { checkbox, DialogForm, opens } from '../lib/forms.js';
import { groupPath, navigate, partitionPath, recordPath, topicPath } from '../lib/router.js';
import { button, html, loaded, notice } from '../lib/widgets.js';

/** @import { Resource } from '../lib/api.js' */
/** @typedef {{group: string, topic: string, partition: number, offset: number}} Origin */

const groupsShown = 10;

/** @param {string[]} groups */
function othersNotice(groups) {
  if (groups.length === 0) return html`<p>No other group that you may describe has offsets there.</p>`;
  const more = groups.length > groupsShown ? ` and ${count(groups.length - groupsShown)} more` : '';
  return notice(`These other groups will get the records again: ${groups.slice(0, groupsShown).join(', ')}${more}.`, 'warn');
}

/** @param {Api.Redrive} report */
function goneNotice({ gone, firstGone }) {
  const more = gone > firstGone.length ? ` and ${count(gone - firstGone.length)} more` : '';
  const text = `The original is gone for ${plural(gone, 'dead letter')}: ${firstGone.join(', ')}${more}. Later runs pass over these.`;
  return gone > 0 && notice(text, 'warn');
}

/** @param {{id: string, close: () => void}} props */
function Redrive({ id, close }) {
  const path = groupPath(id, '/redrive');
  /** @type {Resource<Api.RedrivePlan>} */
  const plan = useApi(path, { every: 0 });
  const [copies, setCopies] = useState(false);
  const [result, setResult] = useState(/** @type {{sent: number, gone: number} | null} */ (null));
  async function submit() {
    const total = { sent: 0, gone: 0 };
    for (let unfinished = true; unfinished;) {
      /** @type {Api.Redrive} */
      const step = await request('POST', path, { ends: plan.data?.ends, copies });
      total.sent += step.sent;
      total.gone += step.gone;
      unfinished = Boolean(step.unfinished);
    }
    setResult(total);
  }
  if (result) {
    const goneSince = result.gone - (plan.data?.gone ?? 0);
    return html`<div class="stack">${notice(`Sent ${plural(result.sent, 'record')} back.`, 'ok')}
      ${goneSince > 0 && notice(`Since the preview, the original has gone for ${plural(goneSince, 'more dead letter')}.`, 'warn')}
      <div class="actions end">${button('Done', close, 'primary')}</div></div>`;
  }
  /** @param {Api.Redrive} p */
  const isEmpty = (p) => Object.keys(p.records).length === 0 && p.gone === 0;
  /** @param {Api.RedrivePlan} p */
  const preview = (p) => isEmpty(p) && !p.unfinished ? html`<p>The group has no dead letters that have not been sent back.</p>` : [
    Object.entries(p.records).map(([topic, n]) =>
      html`<p>This sends <b>${plural(n, 'record')}</b> back to <b>${topic}</b>, with the original key, value and headers.</p>`),
    goneNotice(p),
    Object.keys(p.copies).length > 0 &&
      checkbox(`Send the copies in ${count(sum(Object.values(p.copies), (n) => n))} of them`, copies, setCopies),
    othersNotice(p.otherGroups), p.unfinished && notice('There are more dead letters. Send them in another run.'),
  ];
  return h(DialogForm, { close, stays: true, confirm: 'Send back', submit,
    body: loaded(plan, preview), blocked: !plan.data || (isEmpty(plan.data) && !plan.data.unfinished) });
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

/** @param {{origin: Origin, letter: Pick<Api.LogRecord, 'key' | 'value' | 'timestamp'>, close: () => void}} props */
function SendOneBack({ origin: { group, topic, partition, offset }, letter, close }) {
  const path = `${partitionPath(topic, partition)}/records`;
  /** @type {Resource<Api.LogRecord>} */
  const original = useApi(`${path}/${offset}`, { every: 0 });
  /** @type {Resource<Api.Commits>} */
  const commits = useApi(`${topicPath(topic)}/groups`, { every: 0 });
  const r = original.data;
  // After a topic was created again, the offset may have another record.
  const isOther = r && (letter.key === null && letter.value === null
    ? r.timestamp > letter.timestamp + 3_600_000
    : r.key !== letter.key || r.value !== letter.value);
  const gone = original.error?.status === 404 || isOther;
  const whyGone = `The original is gone from ${topic}-${partition}. The page of group ${group} can send the copy in this dead letter.`;
  return h(DialogForm, {
    close, confirm: 'Send back', blocked: !r || gone || !commits.data,
    body: gone ? notice(whyGone, 'warn') : loaded(original, () => [
      html`<p>Appends the original key, value and headers to ${topic}-${partition}.</p>`,
      html`<p>Sending all dead letters of ${group} back will send it once more.</p>`,
      loaded(commits, ({ groups }) => othersNotice([...new Set(groups.map((c) => c.group))].filter((id) => id !== group))),
    ]),
    async submit() {
      /** @type {{offset: number}} */
      const written = await request('POST', path, { key: r?.key, value: r?.value, headers: r?.headers });
      navigate(recordPath(topic, partition, written.offset));
    },
  });
}

/** @param {Origin} origin @param {Pick<Api.LogRecord, 'key' | 'value' | 'timestamp'>} letter */
export const deadLetterActions = (origin, letter) => [
  opens('Send back', `Send this record back to ${origin.topic}?`, (close) => h(SendOneBack, { origin, letter, close })),
  html`<a class="button" href=${recordPath(origin.topic, origin.partition, origin.offset)}>Open the original</a>`,
];
