import { h } from 'preact';
import { useMemo, useRef, useState } from 'preact/hooks';
import { may } from '../lib/access.js';
import { useApi } from '../lib/api.js';
import { Chart, countSteps } from '../lib/chart.js';
import { count, size, sum, unknown } from '../lib/format.js';
import { field, opens, withValue } from '../lib/forms.js';
import { menu } from '../lib/menu.js';
import { askWithPlan, planForm } from '../lib/plan.js';
import { groupPath, navigate, partitionPath, subjectPath, topicPath } from '../lib/router.js';
import { badge, bar, card, heading, html, link, loaded, muted, notice, stats, table, tabs } from '../lib/widgets.js';
import { ClientTable } from './clients.js';
import { Configs } from './configs.js';
import { DeleteData } from './deletedata.js';
import { Elections } from './elections.js';
import { isCopy, mirrorNotice } from './mirror.js';
import { mayOperate, replicationButton } from './operations.js';
import { Produce } from './produce.js';
import { Records } from './records.js';
import { health, recordCount, retentionOf } from './topics.js';

/** @import { Resource } from '../lib/api.js' */

/** @param {{name: string, partitions: number, close: () => void}} props */
function Grow({ name, partitions, close }) {
  const [total, setTotal] = useState(String(partitions + 1));
  return planForm({
    close, confirm: 'Add', change: { method: 'POST', path: `${topicPath(name)}/partitions`, body: { count: Number(total) } },
    inputs: field(`New total (now ${partitions})`, { type: 'number', required: true, min: partitions + 1, value: total, onInput: withValue(setTotal) }),
  });
}

/** @param {Api.Topic} topic */
const growButton = ({ name, partitions }) => opens('Add partitions', `Add partitions to ${name}`, (close) => h(Grow, { name, partitions, close }));

/** @param {Api.Topic} topic */
const deleteButton = ({ name }) => askWithPlan('Delete topic', {
  title: `Delete ${name}?`, confirm: 'Delete', danger: true, typed: ['topic’s name', name], inputs: html`<p>This cannot be undone.</p>`,
  change: { method: 'DELETE', path: topicPath(name) }, done: () => navigate('/topics'),
}, 'danger');

/** @param {Api.PartitionRow} p @param {number} id @param {boolean} current whether a controller vouches for the ISR */
function replicaBadge(p, id, current) {
  if (p.silent?.includes(id)) return badge(`${id} is down`, 'bad');
  return p.isr.includes(id) ? badge(id, current ? 'ok' : '') : badge(`${id} out of sync`, 'warn');
}

/** @param {Api.Topic} topic */
function partitionCard({ name, partitionList, allowed, unknown: unconfirmed }) {
  const largest = partitionList.reduce((most, p) => Math.max(most, p.bytes), 0);
  const isLinked = allowed.includes('Read');
  return card('Partitions', table('Partitions', partitionList, [
    ['Partition', (p) => isLinked ? link(partitionPath(name, p.partition), `${name}-${p.partition}`) : `${name}-${p.partition}`, 'name', (p) => p.partition],
    ['Leader', (p) => p.leader < 0 || p.silent?.includes(p.leader) ? badge('offline', 'bad') : `Broker ${p.leader}`, '', (p) => p.leader],
    ['Replicas', (p) => p.replicas.map((id) => replicaBadge(p, id, unconfirmed === 0)), '', (p) => p.isr.length - p.replicas.length],
    ['Log start', (p) => count(p.logStartOffset), 'num', (p) => p.logStartOffset], ['High watermark', (p) => count(p.highWatermark), 'num', (p) => p.highWatermark],
    ['On disk', (p) => [size(p.bytes), bar(p.bytes, largest)], 'num', (p) => p.bytes],
  ], { paged: true }), isLinked && muted('Open one for its segments, index, retention and cleaner'));
}

/** @param {Api.Topic} topic */
function Consumers({ name, partitionList, missing }) {
  /** @type {Resource<Api.Commits>} */
  const commits = useApi(`${topicPath(name)}/groups`);
  /** @param {{partition: number, offset: number}} commit */
  const behind = ({ partition, offset }, p = partitionList[partition]) => p ? Math.max(0, p.highWatermark - Math.max(offset, p.logStartOffset)) : 0;
  return card('Groups with committed offsets', loaded(commits, ({ groups }) => table('Groups', [...Map.groupBy(groups, (c) => c.group)], [
    ['Group', ([id]) => link(groupPath(id), id || '(empty id)'), 'name', ([id]) => id],
    ['Offsets behind', ([, all]) => count(sum(all, behind)), 'num', ([, all]) => sum(all, behind)], ['Partitions', ([, all]) => count(all.length), 'num', ([, all]) => all.length],
  ], { none: 'No group has committed an offset on this topic.' }), missing));
}

const samplesMax = 300;

/** Derives [time, offsets per second] from the high watermarks of successive answers. @param {Api.Topic | undefined} topic */
function useWriteRates(topic) {
  const last = useRef({ id: '', at: 0, end: 0, points: /** @type {number[][]} */ ([]) });
  return useMemo(() => {
    if (!topic || topic.partitionList.some((p) => p.highWatermark < 0)) return [];
    const [before, at, end] = [last.current, Date.now(), sum(topic.partitionList, (p) => p.highWatermark)];
    const rate = Math.max(0, end - before.end) * 1000 / Math.max(1, at - before.at);
    last.current = { id: topic.id, at, end, points: before.id === topic.id ? [...before.points.slice(-samplesMax), [at, rate]] : [] };
    return last.current.points;
  }, [topic]);
}

/** @param {number | undefined} rate */
const perSecond = (rate) => rate === undefined ? unknown : `${count(Number(rate.toFixed(rate < 10 ? 1 : 0)))}/s`;

/** @param {number[][]} points */
const rateCard = (points) => card('Write rate', h(Chart, { label: 'Offsets written per second', series: ['Offsets'], points, steps: countSteps, format: perSecond }), muted('Since you opened this topic'));

/** Nothing that changes records or partitions is offered on an internal topic. @param {Api.Topic} topic @param {Api.Operation} operation */
const mayChange = ({ internal, allowed }, operation) => !internal && allowed.includes(operation);

/** @param {Api.Topic} topic */
const actions = (topic) => [mayChange(topic, 'Alter') && !isCopy(topic) && growButton(topic), mayOperate() && replicationButton(topic), mayChange(topic, 'Delete') && deleteButton(topic)];

/** @param {{name: string, tab: string}} props */
export function Topic({ name, tab }) {
  /** @type {Resource<Api.Topic>} */
  const resource = useApi(topicPath(name));
  /** @type {Resource<{subjects: string[], warnings?: string[]}>} */
  const subjects = useApi(resource.data ? `${topicPath(name)}/own-subjects` : null, { every: 60_000 });
  const rates = useWriteRates(resource.data);
  const schemaLinks = (subjects.data?.subjects ?? []).map((subject) => [link(subjectPath(subject), subject), ' ']);
  return html`${heading(name, [['/topics', 'Topics']], resource.data && menu('Actions', actions(resource.data)))}
    ${loaded(resource, (topic) => [
    topic.mirror && mirrorNotice(topic.mirror),
    subjects.data?.warnings?.map((text) => notice(text, 'warn')),
    topic.wantedReplicationFactor && notice([`The replication factor is changing to ${topic.wantedReplicationFactor}. `, may('Describe') && link('/brokers', 'Follow or cancel it.')]),
    stats({
      Partitions: count(topic.partitions), Replication: [topic.replicationFactor, health(topic)], Records: recordCount(topic), 'Write rate': perSecond(rates.at(-1)?.[1]),
      'On disk': size(topic.bytes), Cleanup: topic.cleanupPolicy?.replace(',', ', ') ?? unknown, Retention: retentionOf(topic),
      ...schemaLinks.length > 0 && { Schemas: schemaLinks },
    }, 'figures'),
    topic.partitionList.some((p) => p.leader < 0) && topic.allowed.includes('DescribeConfigs') && h(Elections, { topic: name }),
    tabs((rest) => topicPath(name) + rest, tab, [
      ['', 'Records', () => h(Records, { ...topic, key: topic.id }), topic.allowed.includes('Read')], ['partitions', 'Partitions', () => [partitionCard(topic), rateCard(rates)]],
      ['groups', 'Groups', () => h(Consumers, topic)], ['clients', 'Clients', () => h(ClientTable, { topic: name }), may('Describe')],
      ['configs', 'Configs', () => h(Configs, topic), topic.allowed.includes('DescribeConfigs')],
      ['produce', 'Produce', () => h(Produce, { topic, subjects }), mayChange(topic, 'Write') && !topic.mirror], ['delete', 'Delete data', () => h(DeleteData, topic), mayChange(topic, 'Delete')],
    ]),
  ])}`;
}
