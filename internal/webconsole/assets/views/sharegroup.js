import { h } from 'preact';
import { request, useApi } from '../lib/api.js';
import { count, duration, unknown } from '../lib/format.js';
import { ask, field } from '../lib/forms.js';
import { groupPath, topicPath } from '../lib/router.js';
import { card, html, link, loaded, muted, stats } from '../lib/widgets.js';

/** @import { Resource } from '../lib/api.js' */

/** The dead letters of a share group that wait, and their topic. @param {{id: string, topic: string}} props */
export function WaitingLetters({ id, topic }) {
  /** @type {Resource<Api.WaitingLetters>} */
  const { data, error } = useApi(groupPath(id, '/dead-letters'));
  const number = data && !error ? [!data.exact && [muted('at most'), ' '], count(data.count)] : unknown;
  return html`${number}<small>${link(topicPath(topic), `waiting in ${topic}`)}</small>`;
}

/** @param {Api.Config[]} configs @param {string} key */
const valueOf = (configs, key) => Number(configs.find((c) => c.key === key)?.value);

/** Returns a duration that the node can read, without rounding it. @param {number} ms */
const typed = (ms) => ms % 1000 === 0 && ms > 0 ? `${ms / 1000}s` : String(ms);

/** @param {string} id @param {number} first @param {number} longest */
const backoffButton = (id, first, longest) => ask('Set back-off', {
  title: `Set the back-off of ${id}`, confirm: 'Save',
  body: html`<p>A record that has failed waits before it is delivered again. The wait doubles with each failure.</p>
    ${field('First wait', { name: 'first', defaultValue: typed(first) })}
    ${field('Longest wait', { name: 'longest', defaultValue: typed(longest) })}
    <small>Each is a duration such as 10s or 5m, or milliseconds. With a first wait of 0, a record is delivered again at once.</small>`,
  submit: (values) => request('PUT', groupPath(id, '/backoff'), values),
});

/** @param {Api.Group} group @param {Api.Config[]} configs */
function retriesCard({ id, allowed }, configs) {
  const [first, longest] = [valueOf(configs, 'share.delivery.backoff.ms'), valueOf(configs, 'share.delivery.backoff.max.ms')];
  const figures = stats({
    'Delivery attempts': count(valueOf(configs, 'share.delivery.count.limit')),
    'Back-off': first > 0 ? `${duration(first)}, doubling up to ${duration(Math.max(first, longest))}` : 'None',
  }, 'figures');
  return card('Retries', html`<div class="body">${figures}</div>`, allowed.includes('AlterConfigs') && backoffButton(id, first, longest));
}

/** How a share group retries a record that has failed. @param {Api.Group} group */
function Retries(group) {
  /** @type {Resource<{configs: Api.Config[]}>} */
  const resource = useApi(groupPath(group.id, '/configs'));
  return loaded(resource, ({ configs }) => retriesCard(group, configs));
}

/** @param {Api.Group} group */
export const retries = (group) => group.type === 'share' && group.allowed.includes('DescribeConfigs') && h(Retries, group);
