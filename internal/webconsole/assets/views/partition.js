import { h } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { useApi } from '../lib/api.js';
import { plural, relative, size, sum, time, unknown } from '../lib/format.js';
import { navigate, partitionPath, topicPath, withParams } from '../lib/router.js';
import { badge, bar, card, code, gaps, heading, html, loaded, muted, table, tabs } from '../lib/widgets.js';
import { Cleaner } from './cleaner.js';
import { Elections } from './elections.js';
import { Find } from './find.js';
import { Retention } from './retention.js';
import { legend, offsetsOf, ruler } from './ruler.js';

/** @import { Resource } from '../lib/api.js' */
/** @typedef {{topic: string, partition: string, path: string, log: Api.Partition}} PartitionProps */

/** @param {PartitionProps} props */
function Segments({ topic, partition, log }) {
  const { segments, replication } = log;
  /** @type {Resource<Api.Commits>} */
  const commits = useApi(withParams(`${topicPath(topic)}/groups`, { partition }));
  const largest = segments.reduce((most, s) => Math.max(most, s.bytes), 0);
  return [
    card(`${size(sum(segments, (s) => s.bytes))} in ${plural(segments.length, 'segment')} on broker ${log.leader}`,
      [ruler(log, commits.data?.groups ?? []), gaps(commits.data?.missing)], legend({ ...log.logStartOffset < segments[0].baseOffset && { warn: 'Remote (see Retention)' }, info: 'Closed', ok: 'Active' })),
    card('Segment files', table('Segment files', segments, [
      ['File', (s) => [code(`${String(s.baseOffset).padStart(20, '0')}.log `), s.active && badge('active', 'ok')], '', (s) => s.baseOffset], ['Offsets', offsetsOf],
      ['Newest record', (s) => s.bytes > 0 ? time(s.largestTimestamp) : unknown, '', (s) => s.largestTimestamp], ['Size', (s) => [size(s.bytes), bar(s.bytes, largest)], 'num', (s) => s.bytes],
    ], { paged: true })),
    replication && card('Leader and ISR history', table('Leader and ISR history', replication.history.toReversed(), [
      ['When', (e) => muted(relative(e.at))], ['Change', (e) => e.broker < 0 ? 'No leader' : `Broker ${e.broker} ${e.kind}`], ['Cause', (e) => e.cause, 'text'],
    ], { none: 'No change since the last metadata snapshot.' }), muted(`Leader epoch ${replication.leaderEpoch} · min.insync.replicas ${replication.minIsr}`)),
  ];
}

/** @param {{topic: string, partition: string, tab: string}} props */
export function Partition({ topic, partition, tab }) {
  const path = partitionPath(topic, partition);
  /** @type {Resource<Api.Partition>} */
  const resource = useApi(path, { every: 1000 });
  // Groups and findings link here. Without Read, the topic's table has what the user may see of the partition.
  const denied = resource.error?.status === 403;
  useLayoutEffect(() => { if (denied) navigate(`${topicPath(topic)}/partitions`, true); }, [denied]);
  return html`
    ${heading(`${topic}-${partition}`, [['/topics', 'Topics'], [`${topicPath(topic)}/partitions`, topic]], html`<a class="button" href=${withParams(topicPath(topic), { partition })}>Browse records</a>`)}
    ${resource.error?.transient && h(Elections, { topic, partition })}
    ${loaded(resource, (log) => {
    const props = { topic, partition, path, log };
    const seesConfigs = log.allowed.includes('DescribeConfigs');
    return tabs((rest) => path + rest, tab, [
      ['', 'Segments', () => h(Segments, props)], ['find', 'Find', () => h(Find, props)],
      ['retention', 'Retention', () => h(Retention, props), seesConfigs], ['cleaner', 'Cleaner', () => h(Cleaner, props), log.compacted],
    ]);
  })}`;
}
