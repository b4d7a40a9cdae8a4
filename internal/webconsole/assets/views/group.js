import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { useApi } from '../lib/api.js';
import { Chart, countSteps } from '../lib/chart.js';
import { count, plural, time } from '../lib/format.js';
import { askWithPlan } from '../lib/plan.js';
import { groupPath, navigate, partitionPath } from '../lib/router.js';
import { badge, bar, card, code, heading, html, link, loaded, muted, notice, pageOf, pager, stats, table, tabs } from '../lib/widgets.js';
import { redriveButton } from './deadletters.js';
import { lagInTime, stateBadge, stuckBadge, totalLag, waitAndAge } from './groups.js';
import { troubleCard, useTroubles } from './overview.js';
import { Reset } from './reset.js';
import { retries, WaitingLetters } from './sharegroup.js';
import { Stuck } from './stuck.js';
import { countsOffsets } from './topics.js';

/** @import { Resource } from '../lib/api.js' */

const samplesMax = 300;

const atMost = () => [muted(countsOffsets('at most')), ' '];

/** @param {Api.Lag} l */
const committedCell = (l) => l.committed < 0 ? muted('none') : [
  l.committed < l.logStartOffset && badge('deleted', 'bad'), l.beyondEnd && badge('beyond the end', 'bad'), count(l.committed),
];

/** @param {Api.Group} group */
function Lag({ offsets, stuck = [], members, lagRecords, lagHistory = [], type, uncommittedPartitions, uncommittedRecords }) {
  const [points, setPoints] = useState(() => lagHistory.map((p) => [Date.now() - p.ageMs, p.records]));
  useEffect(() => setPoints((old) => [...old.slice(-samplesMax), [Date.now(), lagRecords]]), [offsets]);
  /** @type {Api.Lag[]} */
  const partitions = [...stuck.filter((s) => s.committed < 0).map((s) => ({ ...s, ...s.unread })), ...offsets];
  const largest = partitions.reduce((most, l) => Math.max(most, l.records), 0);
  /** @param {Api.Lag} l */
  const owners = (l) => members.filter((m) => Object.hasOwn(m.assignment, l.topic) && m.assignment[l.topic]?.includes(l.partition)).map((m) => m.clientId || m.id).join(', ');
  const held = uncommittedRecords < 0 ? '' : `, which hold ${plural(uncommittedRecords, 'record')}`;
  return [
    uncommittedPartitions > 0 && notice(`The group has committed no offset for ${plural(uncommittedPartitions, 'assigned partition')}${held}.`),
    card('Lag by partition', table('Lag by partition', partitions, [
      ['Partition', (l) => link(partitionPath(l.topic, l.partition), `${l.topic}-${l.partition}`), 'name', (l) => `${l.topic}-${l.partition}`],
      ['Lag in records', (l) => [!l.exact && atMost(), count(l.records), bar(l.records, largest, 'warn')], 'num', (l) => l.records],
      ['Lag in time', (l) => waitAndAge(l.waitSeconds ?? l.seconds, l.seconds), 'num', (l) => l.waitSeconds ?? l.seconds],
      [type === 'share' ? 'Start offset' : 'Committed', committedCell, 'num', (l) => l.committed],
      ['Last stable offset', (l) => count(l.lastStableOffset), 'num minor', (l) => l.lastStableOffset], ['Assigned to', (l) => owners(l) || muted('–'), '', owners],
    ], { none: 'The group has no committed offsets.', paged: true })),
    card('Total lag', h(Chart, { label: 'Total lag in records over time', series: ['Records'], points, steps: countSteps, format: count }), muted('The last minutes')),
  ];
}

/** @param {Api.Group} group */
const memberCard = ({ members, assignor }) => card('Members', table('Members', members, [
  ['Client', (m) => html`<b>${m.clientId}</b> ${m.instanceId && badge(`static: ${m.instanceId}`)}<small>${m.id}</small>`, 'name', (m) => m.clientId], ['Host', (m) => code(m.host), '', (m) => m.host],
  ['Assignment', (m) => Object.entries(m.assignment).map(([topic, partitions]) => html`<div>${topic} ${partitions?.toSorted((a, b) => a - b).map((p) => badge(p, 'info'))}</div>`), 'name'],
], { none: 'The group has no members.', paged: true }), assignor && muted(`Assignor: ${assignor}`));

/** @param {Api.Group} group */
function History({ id }) {
  /** @type {Resource<{events: Api.GroupEvent[]}>} */
  const resource = useApi(groupPath(id, '/events'));
  return card('Rebalance history', loaded(resource, ({ events }) => [table('Rebalance history', pageOf(events), [
    ['Time', (e) => muted(time(Date.parse(e.time)))], ['Generation', (e) => count(e.generation), 'num'], ['Event', (e) => badge(e.kind, { stable: 'ok', rebalance: 'warn', joined: 'info' }[e.kind])],
    ['Cause', (e) => html`${e.cause}<small>${e.member ?? e.client}</small>`, 'text'],
  ], { none: 'The brokers remember no event of this group.' }), pager(events.length)]));
}

/** The page shows the group's other troubles in their own places. @param {{id: string}} props */
function HeldBack({ id }) {
  const findings = useTroubles(groupPath(id, '/troubles'))?.findings ?? [];
  return troubleCard({ findings: findings.filter((f) => f.kind === 'throttled') });
}

/** @param {string} id */
const deleteButton = (id) => askWithPlan('Delete group', {
  title: `Delete ${id}?`, confirm: 'Delete', danger: true, change: { method: 'DELETE', path: groupPath(id) }, done: () => navigate('/groups'),
}, 'danger');

/** @param {{id: string, tab: string}} props */
export function Group({ id, tab }) {
  /** @type {Resource<Api.Group>} */
  const resource = useApi(groupPath(id));
  const actions = [resource.data?.deadLetterTopic && redriveButton(id), resource.data?.allowed.includes('Delete') && deleteButton(id)];
  return html`${heading(id || '(empty id)', [['/groups', 'Groups']], actions)}
    ${loaded(resource, (g) => [
    stats({
      State: [stateBadge(g), stuckBadge(g)], Type: g.type, Members: count(g.memberCount),
      'Lag in records': [g.lagComplete && g.offsets.some((l) => !l.exact) && atMost(), totalLag(g)],
      'Lag in time': lagInTime(g), Coordinator: `Broker ${g.coordinator}`,
      ...(g.deadLetterTopic && { 'Dead letters': h(WaitingLetters, { id, topic: g.deadLetterTopic }) }),
    }),
    h(Stuck, g), g.memberCount > 0 && g.lagRecords > 0 && h(HeldBack, { id }), retries(g),
    tabs((rest) => groupPath(id, rest), tab, [
      ['', 'Lag', () => h(Lag, g)], ['members', 'Members', () => memberCard(g)], ['history', 'History', () => h(History, g)], ['reset', 'Reset offsets', () => h(Reset, g), g.allowed.includes('Read')],
    ]),
  ])}`;
}
