import { h } from 'preact';
import { useMemo, useRef } from 'preact/hooks';
import { may } from '../lib/access.js';
import { useApi } from '../lib/api.js';
import { byteSteps, Chart } from '../lib/chart.js';
import { count, plural, relative, sentence, size, sum, unknown } from '../lib/format.js';
import { groupPath, partitionPath, topicPath } from '../lib/router.js';
import { badge, bar, card, code, empty, heading, html, link, loaded, muted, notice, stats, table, withCommands } from '../lib/widgets.js';

/** @import { Resource } from '../lib/api.js' */

const samplesMax = 300;
const findingsShown = 4;

/** The title of each kind of finding, and the partition view that explains it. @type {Record<string, [string, string?]>} */
const kinds = {
  pending: ['Not everything was checked'],
  quorum: ['The controller quorum needs attention'],
  broker: ['A broker is out of service'],
  partitions: ['Replicas are out of sync'],
  backup: ['A backup is overdue, or a restore is not complete'],
  mirror: ['A mirrored topic needs attention'],
  internal_replicas: ['An internal topic has too few replicas'],
  no_log_limits: ['A migration or an upgrade is not finished'],
  misspelt_setting: ['A durability setting is misspelt'],
  sign_on: ['Accounts of the identity provider may get the wrong rights'],
  corruption: ['A segment is corrupt'],
  records_lost: ['Acknowledged records may be lost', ''],
  disk_unavailable: ['A disk takes no writes'],
  no_commits: ['A partition commits no records', ''],
  slow_writes: ['Writes wait for a broker'],
  memory: ['A node is running out of memory'],
  descriptors: ['A node is running out of file descriptors'],
  connection_limit: ['A node takes no more connections'],
  disk_slow: ['A disk is slow'],
  certificate: ['A certificate expires'],
  clock: ['A clock is wrong'],
  restarting: ['A node keeps restarting'],
  disk_filling: ['A disk is filling'],
  retention_overdue: ['Data outlives its retention', '/retention'],
  retention_held: ['Retention waits for a group', '/retention'],
  retention_ignored: ['A replica ignores a retention setting', '/retention'],
  future_timestamps: ['Future timestamps block retention', '/retention'],
  group_near_retention: ['A group is falling behind retention'],
  group_beyond_end: ['A group is beyond the end of a log'],
  compaction_stalled: ['A compacted topic does not shrink', '/cleaner'],
  records_too_large: ['Records were refused as too large'],
  keys_moved: ['Added partitions moved keys', ''],
  dead_letters: ['Dead letters are not written'],
  records_given_up: ['A share group gave up records'],
  too_many_groups: ['Some groups are not monitored'],
  schema_registry: ['The schema registry needs attention'],
  schema_validation: ['Records fit no registered schema'],
  deletions_wait: ['Deletions wait for the controllers'],
  stray_directories: ['Records are kept outside any replica'],
  hanging_transaction: ['A transaction is hanging', ''],
  remote_storage: ['Remote storage fails', '/retention'],
  logins_failing: ['A client cannot log in'],
  denied: ['A client keeps being denied'],
  throttled: ['A quota holds an application back'],
  group_stuck: ['A group is stuck'],
  dead_letters_waiting: ['Dead letters wait'],
};

/**
 * Joins what several brokers report of one topic. Problems come first, and the first of each kind precedes the further ones,
 * so that one kind does not hide the others. @param {Api.Finding[]} findings
 */
function bySubject(findings) {
  const all = [...Map.groupBy(findings, (f) => f.topic ? `${f.kind}/${f.topic}/${f.group}` : f).values()];
  /** @param {Api.Finding} f */
  const repeats = (f) => Number(f.problem && findings.find((other) => other.problem && other.kind === f.kind) !== f);
  return all.sort(([a], [b]) => Number(b.problem) - Number(a.problem) || repeats(a) - repeats(b));
}

/** @param {Api.Finding} f */
function levelBadge(f) {
  if (f.kind === 'pending') return badge('Unknown');
  return f.problem ? badge('Problem', 'bad') : badge('Warning', 'warn');
}

/** Some kinds have a graver case with a title of its own. @param {Api.Finding} f @returns {[string, string?]} */
function titleOf(f) {
  if (f.kind === 'quorum' && f.problem && f.node === undefined) return ['The controller quorum is lost'];
  if (f.kind === 'disk_unavailable' && f.topic) return ['A partition takes no writes', ''];
  if (f.kind === 'mirror' && f.problem) return ['The mirror of a topic has stopped'];
  return kinds[f.kind] ?? [f.kind];
}

/** The topic or group of a denial need not exist. @type {Record<string, string>} */
const securityPaths = { logins_failing: '/security', denied: '/security/acls' };

/** @param {Api.Finding[]} alike */
function finding([f, ...others]) {
  const [title, view] = titleOf(f);
  const topicView = f.topic && (view === undefined ? `${topicPath(f.topic)}/configs` : partitionPath(f.topic, f.partition ?? 0) + view);
  const path = securityPaths[f.kind] ?? (f.group ? groupPath(f.group) : topicView);
  return html`<li>
    <h3>${path ? link(path, title) : title}${levelBadge(f)}</h3>
    <p>${withCommands(f.text)} ${others.length > 0 && `Also on ${plural(others.length, 'other broker')}.`}</p>
    ${f.fix && html`<p class="muted"><b>Fix:</b> ${withCommands(f.fix)}</p>`}
  </li>`;
}

/** @param {string} label @param {Api.Finding[][]} all */
const findingList = (label, all) => [
  html`<ul class="findings" aria-label=${label}>${all.slice(0, findingsShown).map(finding)}</ul>`,
  all.length > findingsShown && html`<details class="findings-rest"><summary>${count(all.length - findingsShown)} more</summary>
    <ul class="findings" aria-label=${`More ${label.toLowerCase()}`}>${all.slice(findingsShown).map(finding)}</ul></details>`,
];

/** @param {Api.Finding[]} findings @param {boolean} calm whether the applications have no trouble either */
function findingCard(findings, calm) {
  const all = bySubject(findings);
  const none = calm ? 'Nothing needs attention.' : 'The cluster itself needs no attention.';
  return card('Needs attention', all.length === 0 ? empty(none) : findingList('Findings', all), muted(plural(all.length, 'finding')));
}

/** Each answer asks all brokers. @param {string} path @returns {Api.Applications | undefined} */
export const useTroubles = (path = '/applications') => useApi(path, { every: 5000 }).data;

/** Is absent while no application has trouble. @param {Api.Applications | undefined} troubles */
export function troubleCard(troubles) {
  if (!troubles?.findings.length) return false;
  const list = findingList('Troubles of applications', troubles.findings.map((f) => [f]));
  return card('Applications', [list, troubles.unchecked?.map((text) => notice(sentence(text)))], muted(plural(troubles.findings.length, 'finding')));
}

const levelTones = { ok: 'ok', unknown: 'plain', warning: 'warn', problem: 'bad' };

/** The last answer says nothing of a cluster whose node has stopped answering. @param {Resource<Api.Health>} resource */
function headline({ data, error }) {
  if (error?.status === 0) return false; // the frame of the page says that the node is down
  if (error) return html`<section class="headline plain" role="status"><h2>The state of the cluster is unknown.</h2><p>${sentence(error.message)}</p></section>`;
  if (!data) return false;
  const tolerance = data.survives.quorum >= 0 && (data.survives.writes?.failures ?? 0) >= 0 && `The cluster ${data.tolerance}.`;
  const details = [...data.outages.slice(1), tolerance, ...data.findings ? [] : data.unchecked.map(sentence)];
  return html`<section class="headline ${levelTones[data.level]}" role="status"><h2>${data.headline}</h2><p>${details.filter(Boolean).join(' ')}</p></section>`;
}

/** The name and tone of each kind of event. @type {Record<string, [string, string?]>} */
const eventKinds = {
  'broker-up': ['Broker started', 'ok'],
  'broker-down': ['Broker failed', 'bad'],
  'broker-silent': ['Broker is down', 'bad'],
  'no-controller': ['Quorum is lost', 'bad'],
  'broker-stopped': ['Broker stopped', 'warn'],
  'broker-removed': ['Broker removed'],
  'leader-changed': ['Leader changed'],
  'leader-lost': ['No leader', 'bad'],
  'delete-segment': ['Segment deleted'],
  'delete-log': ['Replica deleted'],
  compact: ['Compacted'],
  erase: ['Key erased'],
  recover: ['Log recovered', 'warn'],
  truncate: ['Log truncated', 'warn'],
  'rebuild-index': ['Index rebuilt'],
  'future-timestamp': ['Future timestamp', 'warn'],
  'hold-overridden': ['Unread records deleted', 'bad'],
  'clean-failed': ['Compaction failed', 'bad'],
  'log-failed': ['Replica failed', 'bad'],
  'log-missing': ['Replica missing', 'bad'],
  'log-shorter': ['Replica lost records', 'bad'],
  'journal-damaged': ['Journal is damaged', 'bad'],
  'log-online': ['Replica online', 'ok'],
  'dir-offline': ['Disk failed', 'bad'],
  'dir-online': ['Disk online', 'ok'],
  'disk-full': ['Disk full', 'bad'],
  'disk-freed': ['Disk has space', 'ok'],
};

/** These kinds are states that still last, and whose beginning is unknown. */
const ongoingKinds = ['broker-silent', 'no-controller'];

/** @param {Api.TimelineEvent} e */
function eventSubject({ partition, partitions, brokers }) {
  const [, topic, number] = /^(.+)-(\d+)$/.exec(partition) ?? [];
  const where = brokers.length > 0 && `${brokers.length > 1 ? 'brokers' : 'broker'} ${brokers.join(', ')}`;
  if (!topic) return where;
  const more = partitions > 1 && ` and ${count(partitions - 1)} more`;
  return [topic === '__cluster_metadata' ? partition : link(partitionPath(topic, number), partition), more, where && muted(` · ${where}`)];
}

function Events() {
  /** @type {Resource<{events: Api.TimelineEvent[]}>} */
  const resource = useApi('/timeline?limit=15', { every: 5000 });
  return card('Recent events', loaded(resource, ({ events }) => table('Recent events', events, [
    ['When', (e) => muted(ongoingKinds.includes(e.kind) ? 'ongoing' : relative(e.at))], ['Event', (e) => badge(eventKinds[e.kind]?.[0] ?? e.kind.replaceAll('-', ' '), eventKinds[e.kind]?.[1])],
    ['Where', eventSubject], ['Cause', (e) => e.cause, 'text'],
  ], { none: 'Nothing has happened yet.' })));
}

/** They are -1 without the permission. @param {Api.Broker[]} brokers */
const hasCounters = (brokers) => brokers.some((b) => b.usage && b.usage.bytesIn >= 0);

/** @param {Api.Traffic | undefined} before @param {Api.Traffic | undefined} after @param {'bytesIn' | 'bytesOut'} counter */
const rateBetween = (before, after, counter) => before && after && after.at > before.at ? Math.max(0, after[counter] - before[counter]) * 1000 / (after.at - before.at) : 0;

/** The rates of the minutes before the page opened, at the times of the longest history. @param {Api.Broker[]} brokers */
function pastRates(brokers) {
  const histories = brokers.map((b) => b.usage?.history ?? []);
  if (histories.some((samples, i) => brokers[i].usage && samples.length === 0)) return []; // a sum without that broker would be too low
  const [longest = []] = histories.toSorted((a, b) => b.length - a.length);
  /** @param {number} back samples before the last @param {'bytesIn' | 'bytesOut'} counter */
  const rate = (back, counter) => sum(histories, (samples) => rateBetween(samples.at(-back - 2), samples.at(-back - 1), counter));
  const clockOffset = Date.now() - (brokers.find((b) => b.usage?.history === longest)?.usage?.at ?? Date.now());
  return longest.map(({ at }, i) => [at + clockOffset, rate(longest.length - 1 - i, 'bytesIn'), rate(longest.length - 1 - i, 'bytesOut')]).slice(1);
}

/** Derives [time, bytes in per second, bytes out per second] from each broker's counters. @param {Api.Broker[]} brokers */
function useRates(brokers) {
  const last = useRef({ brokers, points: pastRates(brokers) });
  return useMemo(() => {
    const before = last.current;
    /** @param {'bytesIn' | 'bytesOut'} counter */
    const rate = (counter) => sum(brokers, ({ id, usage }) => rateBetween(before.brokers.find((b) => b.id === id)?.usage ?? undefined, usage ?? undefined, counter));
    if (brokers !== before.brokers && hasCounters(brokers)) last.current = { brokers, points: [...before.points.slice(-samplesMax), [Date.now(), rate('bytesIn'), rate('bytesOut')]] };
    return last.current.points;
  }, [brokers]);
}

/** @param {number | undefined} bytes */
export const perSecond = (bytes) => bytes === undefined ? unknown : `${size(bytes)}/s`;

/** @param {Api.Disk} d */
const disk = (d) => html`<div class="disk">
  ${d.online ? bar(d.totalBytes - d.usableBytes, d.totalBytes, d.usableBytes < d.totalBytes / 10 ? 'bad' : 'info') : badge('offline', 'bad')}
  ${d.online && `${size(d.usableBytes)} free of ${size(d.totalBytes)}`}<small>${d.path} · ${size(d.logBytes)} of logs</small>
</div>`;

/** A broker that does not answer is down, whether it is fenced yet or not. @param {Api.Broker} b */
export const stateBadge = (b) => badge(b.down ? 'down' : b.state, b.state === 'running' ? 'ok' : 'bad');

/** @param {Api.Cluster} cluster */
const brokerCard = ({ brokers, versions }) => card('Brokers', table('Brokers', brokers, [
  ['Broker', (b) => html`<b>${link(`/brokers/${b.id}`, b.id)}</b> ${b.rack && muted(b.rack)}`], ['State', stateBadge], ['Version', (b) => versions[b.id] ?? unknown],
  ['Listeners', (b) => b.endpoints.map((e) => html`<div>${code(e)}</div>`)],
  ['Leads', (b) => count(b.usage?.leaders), 'num'], ['Connections', (b) => count(b.usage?.connections), 'num'], ['Disks', (b) => b.usage?.disks.map(disk)],
]));

const voterTones = { active: 'info', up: 'ok', down: 'bad', stalled: 'bad', behind: 'warn', unknown: '' };

/** Has a row for each voter, also without a controller, and for the observers. @param {Api.Health | undefined} health @param {Api.Quorum | null} q @param {Api.Cluster} cluster */
function quorumCard(health, q, { brokers, versions }) {
  const voters = health?.voters ?? [];
  const withoutLeader = health?.behind ? badge('Unknown') : badge('No active controller', 'bad');
  const replicas = q?.replicas ?? [];
  const rows = [
    ...voters.map(({ id, state, observer }) => ({ id, role: 'voter', state: badge(observer ? 'observer' : state, voterTones[state]), replica: replicas.find((r) => r.voter && r.id === id) })),
    ...replicas.filter((r) => !r.voter).map((replica) => ({ id: replica.id, role: 'observer', state: unknown, replica })),
  ];
  return card('Controller quorum', table('Controller quorum', rows, [
    ['Node', (r) => html`<b>${r.id}</b> ${brokers.every((b) => b.id !== r.id) && muted(versions[r.id] ?? '')}`], ['Role', (r) => r.role], ['State', (r) => r.state],
    ['Lag', ({ replica }) => q && replica && replica.logEndOffset >= 0 ? count(Math.max(0, q.highWatermark - replica.logEndOffset)) : unknown, 'num'],
    ['Last fetch', ({ replica }) => replica && replica.lastFetch > 0 ? relative(replica.lastFetch) : unknown, 'num'],
  ], { none: 'Loading…' }), q ? muted(`Epoch ${q.epoch} · offset ${count(q.highWatermark)}`) : withoutLeader);
}

/** @param {{cluster: Api.Cluster, health?: Api.Health}} props */
function Dashboard({ cluster, health }) {
  const points = useRates(cluster.brokers);
  const troubles = useTroubles();
  // The two answers are polled apart, so the cluster's may still have a controller that is gone.
  const controllerGone = health?.voters.length && !health.voters.some((v) => v.state === 'active');
  const quorum = controllerGone ? null : cluster.quorum;
  /** Without a controller, a fault may be missing from the metadata. @param {number} n */
  const alarm = (n) => n === 0 && !quorum ? muted('unknown') : html`<span class=${n > 0 ? 'bad' : ''}>${count(n)}</span>`;
  const up = cluster.brokers.filter((b) => b.state === 'running').length;
  return html`
    ${stats({
    'Brokers up': html`<span class=${up < cluster.brokers.length ? 'bad' : ''}>${up} of ${cluster.brokers.length}</span>`,
    Topics: [count(cluster.topics - cluster.internalTopics), cluster.internalTopics > 0 && html` <small>and ${count(cluster.internalTopics)} internal</small>`], Partitions: count(cluster.partitions), 'Under-replicated': alarm(cluster.underReplicated), Offline: alarm(cluster.offline),
    Produced: perSecond(points.at(-1)?.[1]), Fetched: perSecond(points.at(-1)?.[2]),
  })}
    ${troubleCard(troubles)}
    <div class="columns">
      ${health?.findings && findingCard(health.findings, !troubles?.findings.length)}
      <div class="stack">
        ${quorumCard(health, quorum, cluster)}
        ${hasCounters(cluster.brokers) && card('Throughput', h(Chart, { label: 'Bytes produced and fetched per second', series: ['Produced', 'Fetched'], points, steps: byteSteps, format: perSecond }), muted('The last minutes'))}
      </div>
    </div>
    ${brokerCard(cluster)}${may('Alter') && h(Events, {})}`;
}

export function Overview() {
  /** @type {Resource<Api.Cluster>} */
  const cluster = useApi('/cluster', { every: 1000 });
  /** @type {Resource<Api.Health>} */
  const health = useApi('/health');
  const withoutGaps = { ...cluster, data: cluster.data && { ...cluster.data, missing: health.data?.outages.length ? undefined : cluster.data.missing } }; // the headline names them
  return html`${heading('Overview', [], cluster.data && muted(['Cluster ', code(cluster.data.id)]))}
    ${headline(health)}${loaded(withoutGaps, (data) => h(Dashboard, { cluster: data, health: health.data }))}`;
}
