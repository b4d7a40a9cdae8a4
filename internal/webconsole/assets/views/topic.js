import { h } from 'preact';
import { request, useApi } from '../lib/api.js';
import { count, plural, size, sum, unknown } from '../lib/format.js';
import { ask, field } from '../lib/forms.js';
import { groupPath, navigate, partitionPath, topicPath } from '../lib/router.js';
import { badge, bar, card, heading, html, link, loaded, muted, notice, pageOf, pager, stats, table, tabs } from '../lib/widgets.js';
import { Configs } from './configs.js';
import { Produce } from './produce.js';
import { Records } from './records.js';
import { health, retentionOf } from './topics.js';

/** @import { Resource } from '../lib/api.js' */

/** @param {Api.Topic} topic */
const growButton = ({ name, partitions }) => ask('Add partitions', {
  title: `Add partitions to ${name}`, confirm: 'Add',
  body: html`${field(`New total (now ${partitions})`, { name: 'total', type: 'number', required: true, min: partitions + 1, defaultValue: partitions + 1 })}
    ${notice('This breaks key order: many keys move to another partition, while their existing records stay. Partitions cannot be removed again.', 'warn')}`,
  submit: ({ total }) => request('POST', `${topicPath(name)}/partitions`, { count: Number(total) }),
});

/** @param {Api.Topic} topic */
const deleteButton = ({ name, partitions }) => ask('Delete topic', {
  title: `Delete ${name}?`, confirm: 'Delete', danger: true,
  body: html`<p>This deletes ${plural(partitions, 'partition')} with all records. It cannot be undone.</p>
    ${field('Type the topic’s name to confirm', { name: 'typed', required: true })}`,
  async submit({ typed }) {
    if (typed.trim() !== name) throw new Error('The name does not match.');
    await request('DELETE', topicPath(name));
    navigate('/topics');
  },
}, 'danger');

/** @param {Api.Topic} topic */
function partitionCard({ name, partitionList }) {
  const largest = partitionList.reduce((most, p) => Math.max(most, p.bytes), 0);
  return card('Partitions', [table('Partitions', pageOf(partitionList), [
    ['Partition', (p) => link(partitionPath(name, p.partition), `${name}-${p.partition}`), 'name'],
    ['Leader', (p) => p.leader < 0 ? badge('offline', 'bad') : `Broker ${p.leader}`],
    ['Replicas', (p) => p.replicas.map((id) => p.isr.includes(id) ? badge(id, 'ok') : badge(`${id} out of sync`, 'warn'))],
    ['Log start', (p) => count(p.logStartOffset), 'num'], ['High watermark', (p) => count(p.highWatermark), 'num'],
    ['On disk', (p) => [size(p.bytes), bar(p.bytes, largest)], 'num'],
  ]), pager(partitionList.length)], muted('Open one for its segments, index, retention and cleaner'));
}

/** @param {Api.Topic} topic */
function Consumers({ name, partitionList }) {
  /** @type {Resource<Api.Commits>} */
  const commits = useApi(`${topicPath(name)}/groups`);
  /** @param {{partition: number, offset: number}} commit */
  const behind = ({ partition, offset }, p = partitionList[partition]) => p ? Math.max(0, p.highWatermark - Math.max(offset, p.logStartOffset)) : 0;
  return card('Groups with committed offsets', loaded(commits, ({ groups }) => table('Groups', [...Map.groupBy(groups, (c) => c.group)], [
    ['Group', ([id]) => link(groupPath(id), id || '(empty id)'), 'name'], ['Partitions', ([, all]) => count(all.length), 'num'],
    ['Offsets behind', ([, all]) => count(sum(all, behind)), 'num'],
  ], { none: 'No group has committed an offset on this topic.' })));
}

/** @param {{name: string, tab: string}} props */
export function Topic({ name, tab }) {
  /** @type {Resource<Api.Topic>} */
  const resource = useApi(topicPath(name));
  return html`${heading(name, [['/topics', 'Topics']], resource.data && !resource.data.internal && [growButton(resource.data), deleteButton(resource.data)])}
    ${loaded(resource, (topic) => [
    stats({
      Partitions: count(topic.partitions), Replication: [topic.replicationFactor, health(topic)], Offsets: count(topic.offsets),
      'On disk': size(topic.bytes), Cleanup: topic.cleanupPolicy ?? unknown, Retention: retentionOf(topic),
    }),
    tabs((rest) => topicPath(name) + rest, tab, [
      ['', 'Records', () => h(Records, { ...topic, key: topic.id })], ['partitions', 'Partitions', () => partitionCard(topic)],
      ['groups', 'Groups', () => h(Consumers, topic)], ['configs', 'Configs', () => h(Configs, topic)], ['produce', 'Produce', () => h(Produce, topic)],
    ]),
  ])}`;
}
