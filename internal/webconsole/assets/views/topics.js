import { access } from '../lib/access.js';
import { request, useApi } from '../lib/api.js';
import { count, duration, size, unknown } from '../lib/format.js';
import { ask, checkbox, field, pairs, searchField } from '../lib/forms.js';
import { navigate, param, setParams, topicPath, withParams } from '../lib/router.js';
import { badge, explained, heading, html, link, loaded, pager, pageSize, pageStart, table } from '../lib/widgets.js';
import { mirrorBadge } from './mirror.js';

/** @param {Api.TopicSummary} t */
export function health(t) {
  if (t.offline > 0) return badge(`${t.offline} offline`, 'bad');
  if (t.refusingWrites > 0) return badge(`${t.refusingWrites} without acks=all`, 'bad');
  if (t.underReplicated > 0) return badge(`${t.underReplicated} under-replicated`, 'warn');
  return t.unknown > 0 || t.offsets < 0 ? badge('unknown') : badge('in sync', 'ok');
}

/** A count of offsets, where records are meant. @param {import('../lib/widgets.js').Content} text */
export const countsOffsets = (text) => explained(text, 'This counts offsets. Some may be transaction markers, aborted, erased or compacted away.');

/** @param {Api.TopicSummary} t */
export const recordCount = (t) => t.offsets > 0 && t.sparse ? countsOffsets(`at most ${count(t.offsets)}`) : count(t.offsets);

/** @param {Api.TopicSummary} t */
export const retentionOf = (t) => t.cleanupPolicy?.includes('delete') ? duration(t.retentionMs) : unknown;

const createButton = () => ask('Create topic', {
  title: 'Create a topic', confirm: 'Create',
  body: html`${field('Name', { name: 'name', required: true })}
    <div class="row">
      ${field('Partitions', { name: 'partitions', type: 'number', min: 1, max: 2 ** 31 - 1, placeholder: 'Broker default' })}
      ${field('Replication factor', { name: 'factor', type: 'number', min: 1, max: 2 ** 15 - 1, placeholder: 'Broker default' })}
    </div>
    ${field('Configs, one name=value per line', { name: 'configs', rows: 3, placeholder: 'retention.ms=3d' }, 'textarea')}`,
  async submit({ name, partitions, factor, configs }) {
    await request('POST', '/topics', {
      name: name.trim(), partitions: Number(partitions || -1), replicationFactor: Number(factor || -1), configs: Object.fromEntries(pairs(configs)),
    });
    navigate(topicPath(name.trim()));
  },
}, 'primary');

export function Topics() {
  const creates = access.permissions?.createTopics ?? true;
  const internal = param('internal') === 'true';
  /** @type {import('../lib/api.js').Resource<Api.Topics>} */
  const list = useApi(withParams('/topics', { search: param('search'), sort: param('sort'), reverse: param('reverse'), internal: String(internal), offset: pageStart(), limit: pageSize }));
  return html`${heading('Topics', [], creates && createButton())}
    <section class="card">
      <div class="toolbar">
        ${searchField('Search topics')}
        ${checkbox('Show internal topics', internal, (on) => setParams({ internal: on ? 'true' : '', skip: '' }))}
      </div>
      ${loaded(list, ({ topics, total }) => [table('Topics', topics, [
    ['Name', (t) => link(topicPath(t.name), t.name), 'name', 'name'], ['Health', (t) => [health(t), t.mirror && mirrorBadge(t.mirror)], '', 'health'], ['Cleanup', (t) => t.cleanupPolicy ?? unknown, 'minor', 'cleanupPolicy'],
    ['Retention', retentionOf, 'num', 'retentionMs'], ['Partitions', (t) => count(t.partitions), 'num', 'partitions'], ['Replication', (t) => t.replicationFactor, 'num', 'replicationFactor'],
    ['Records', recordCount, 'num', 'offsets'], ['On disk', (t) => size(t.bytes), 'num', 'bytes'],
  ], { key: (t) => t.name, none: param('search') ? 'No topic matches.' : creates ? 'No topics yet. Create one, or run “quire dev --demo” for sample data.' : 'There is no topic that you may describe.' }), pager(total)])}
    </section>`;
}
