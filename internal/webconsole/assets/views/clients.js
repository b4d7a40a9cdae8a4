import { h } from 'preact';
import { useState } from 'preact/hooks';
import { may } from '../lib/access.js';
import { useApi } from '../lib/api.js';
import { count, duration, size, unknown } from '../lib/format.js';
import { searchField } from '../lib/forms.js';
import { groupPath, param, topicPath, withParams } from '../lib/router.js';
import { badge, button, explained, heading, html, link, loaded, muted, notice, pager, pageSize, pageStart, stats, table } from '../lib/widgets.js';
import { troubleCard, useTroubles } from './overview.js';
import { ClientQuotas, limitsOf } from './quotas.js';

/** @import { Column, Content } from '../lib/widgets.js' */

const namesShown = 3;
/** Each answer joins the tables of all brokers. */
const pollMs = 5000;

/** @param {number} rate */
const byteRate = (rate) => `${size(Math.round(rate))}/s`;

/** @param {Content[]} names */
const some = (names, more = names.length - namesShown) => [
  names.slice(0, namesShown).map((name) => html`<div>${name}</div>`), more > 0 && html`<small>and ${count(more)} more</small>`,
];

/** @param {Api.Client} c */
const identity = (c) => JSON.stringify([c.user, c.clientId, c.host, c.software, c.softwareVersion]);

/** @param {Api.Client} c */
const who = (c) => html`<b>${c.clientId || '(no id)'}</b>${c.connections === 0 && c.clientId !== 'quire-http' && [' ', badge('disconnected')]}
  ${c.oldPassword && badge(explained('old password', 'It needs the new password for its next connection'), 'warn')}
  <small>${c.user} at ${c.host || 'this process'}</small>
  <small>${`${c.software} ${c.softwareVersion}`.trim() || 'Unknown library'}</small>`;

/** @param {Api.Client} c @param {string} first the topic to begin with */
const uses = ({ topics, groups, moreTopics }, first) => [
  some(topics.toSorted((a, b) => Number(b.name === first) - Number(a.name === first))
    .map((t) => [muted(t.writes && t.reads ? 'writes, reads ' : t.writes ? 'writes ' : 'reads '), link(topicPath(t.name), t.name)])),
  moreTopics && html`<small>and topics that are not counted</small>`,
  some(groups.map((id) => [muted('in group '), link(groupPath(id), id || '(empty id)')])),
];

/** @param {Api.Client} c */
const lastError = ({ lastError: e }) => e
  ? html`<span class="bad">${e.text.split(/(?<=_)/).map((part) => [part, html`<wbr />`])}</span>
    <small>${e.api}, ${duration(e.ageMs)} ago</small>`
  : muted(unknown);

/** @param {Api.Client} c */
const throttled = ({ throttleMs }) => throttleMs > 0
  ? badge(explained(duration(throttleMs), 'The longest delay by a quota'), 'warn')
  : muted(unknown);

/** @param {string} topic whose rates are shown instead of all @param {(c: Api.Client) => void} setQuota @returns {Column<Api.Client>[]} */
function columnsOf(topic, setQuota) {
  /** @param {Api.Client} c @param {'produceRate' | 'consumeRate'} of */
  function rate(c, of) {
    const bytes = (topic ? c.topics.find((t) => t.name === topic) : c)?.[of];
    return bytes ? byteRate(bytes) : muted(unknown);
  }
  /** @type {Column<Api.Client>[]} */
  const columns = [
    ['Client', who, 'name', 'id'], ['Produce', (c) => rate(c, 'produceRate'), 'num', 'produce'],
    ['Consume', (c) => rate(c, 'consumeRate'), 'num', 'consume'],
    ['Requests', (c) => `${count(Number(c.requestRate.toFixed(c.requestRate < 10 ? 1 : 0)))}/s`, 'num', 'requests'],
    ['Mean batch', (c) => c.batchRate > 0 ? size(Math.round(c.meanBatchBytes)) : muted(unknown), 'num', 'batch'],
    ['Throttled', (c) => [throttled(c), limitsOf(c)], 'num', 'throttle'],
    ['Topics and groups', (c) => uses(c, topic), 'name'], ['Last error', lastError, 'error', 'error'],
  ];
  return may('AlterConfigs') ? [...columns, ['Change', (c) => button('Set quota', () => setQuota(c), 'quiet'), 'num']] : columns;
}

/** The clients of the cluster, or those that write or read a topic. @param {{topic: string}} props topic is empty for all */
export function ClientTable({ topic }) {
  const path = withParams('/clients', {
    topic, search: param('search'), sort: param('sort'), reverse: param('reverse'), offset: pageStart(), limit: pageSize,
  });
  /** @type {import('../lib/api.js').Resource<Api.Clients>} */
  const resource = useApi(path, { every: pollMs });
  const { data } = resource;
  const [limited, setLimited] = useState(/** @type {Api.Client | null} */ (null)); // its dialog outlasts its row
  const none = param('search')
    ? 'No client matches.'
    : `No client has ${topic ? 'written or read this topic' : 'sent a request'} in the last ten minutes.`;
  return html`${data && stats({ Clients: count(data.total), Produced: byteRate(data.produceRate), Consumed: byteRate(data.consumeRate) })}
    <section class="card clients">
      <div class="toolbar">${searchField('Search clients')}<span class="muted last">Rates of the last 30 to 60 seconds</span></div>
      ${loaded(resource, ({ clients, total, truncated }) => [
    truncated && notice('A broker has more clients than it can list, so some quiet ones are left out.'),
    table('Clients', clients, columnsOf(topic, setLimited), { none, key: identity }), pager(total),
  ])}
    </section>
    ${limited && h(ClientQuotas, { client: limited, close: () => setLimited(null) })}`;
}

export const Clients = () => html`${heading('Clients', [])}${troubleCard(useTroubles())}${h(ClientTable, { topic: '' })}`;
