import { h } from 'preact';
import { useMemo, useRef } from 'preact/hooks';
import { may } from '../lib/access.js';
import { useApi } from '../lib/api.js';
import { count, size, sum, unknown } from '../lib/format.js';
import { badge, bar, card, code, empty, heading, html, link, loaded, muted, stats, table, tabs } from '../lib/widgets.js';
import { ConfigTable } from './configs.js';
import { decommissionButton, Maintenance, maintenanceButton, mayOperate, rebalanceButton, UnderWay } from './operations.js';
import { perSecond, stateBadge } from './overview.js';

/** @import { Resource } from '../lib/api.js' */
/** @typedef {Api.Broker & {share?: Api.BrokerShare, kinds: string[], produced?: number, fetched?: number}} Row */

/** Joins each broker's usage, its share of the partitions, and its operations. */
function useBrokers() {
  /** @type {Resource<Api.Cluster>} */
  const cluster = useApi('/cluster');
  /** @type {Resource<Api.Operations>} */
  const operations = useApi('/operations', { every: 1000 });
  const last = useRef(cluster.data);
  const before = useMemo(() => {
    const old = last.current;
    last.current = cluster.data;
    return old;
  }, [cluster.data]);
  /** @param {Api.Broker} broker @param {'bytesIn' | 'bytesOut'} counter */
  function rate({ id, usage }, counter) {
    const old = before?.brokers.find((b) => b.id === id)?.usage;
    return usage && old && usage[counter] >= 0 && usage.at > old.at ? Math.max(0, usage[counter] - old[counter]) * 1000 / (usage.at - old.at) : undefined;
  }
  /** @type {Row[]} */
  const rows = (cluster.data?.brokers ?? []).map((b) => ({
    ...b, produced: rate(b, 'bytesIn'), fetched: rate(b, 'bytesOut'), share: operations.data?.brokers.find(({ id }) => id === b.id),
    kinds: operations.data?.operations.filter((o) => o.broker === b.id).map((o) => o.kind) ?? [],
  }));
  return { cluster, operations, rows };
}

/** @param {Row} b */
const state = (b) => [
  stateBadge(b), b.kinds.map((kind) => badge(kind === 'decommission' ? 'leaving' : kind, 'warn')),
  Boolean(b.share?.outOfSync) && badge(`${count(b.share?.outOfSync)} out of sync`, 'warn'),
];

/** Of the fullest disk, because log directories can share one. @param {Row} b */
const free = ({ usage }) => usage?.disks.some((d) => d.online) ? Math.min(...usage.disks.filter((d) => d.online).map((d) => d.usableBytes)) : -1;

/** @param {Row} b */
const logBytes = ({ usage }) => usage ? sum(usage.disks, (d) => d.logBytes) : -1;

/** @param {string} title @param {(b: Row) => number | undefined} value @param {(n?: number) => string} format @returns {import('../lib/widgets.js').Column<Row>} */
const figure = (title, value, format) => [title, (b) => format(value(b)), 'num', (b) => value(b) ?? -1];

export function Brokers() {
  const { cluster, operations, rows } = useBrokers();
  return html`${heading('Brokers', [], mayOperate() && rebalanceButton())}
    ${loaded(cluster, () => [
    card('Load', table('Brokers', rows, [
      ['Broker', (b) => [link(`/brokers/${b.id}`, `Broker ${b.id}`), b.rack && muted(` ${b.rack}`)], 'name', (b) => b.id],
      ['State', (b) => [state(b), b.usage?.disks.some((d) => !d.online) && badge('disk offline', 'bad')], '', (b) => b.state],
      figure('Replicas', (b) => b.share?.now.replicas, count), figure('Leaders', (b) => b.share?.now.leaders, count), figure('Logs', logBytes, size), figure('Disk free', free, size),
      ...may('Alter') ? [figure('Produced', (b) => b.produced, perSecond), figure('Fetched', (b) => b.fetched, perSecond), figure('Connections', (b) => b.usage?.connections, count)] : [],
    ], { key: (b) => String(b.id) }), operations.data && muted(`The cluster ${operations.data.survives}`)),
    loaded(operations, (data) => h(UnderWay, data)),
  ])}`;
}

/** @param {Row} b */
const diskCard = ({ usage, endpoints }) => card('Log directories', table('Log directories', usage?.disks ?? [], [
  ['Path', (d) => code(d.path), 'name', (d) => d.path], ['State', (d) => d.online ? badge('online', 'ok') : badge('offline', 'bad')],
  ['Logs', (d) => size(d.logBytes), 'num', (d) => d.logBytes], ['Free', (d) => d.online ? size(d.usableBytes) : unknown, 'num', (d) => d.usableBytes],
  ['Capacity', (d) => d.online ? [size(d.totalBytes), bar(d.totalBytes - d.usableBytes, d.totalBytes, d.usableBytes < d.totalBytes / 10 ? 'bad' : 'info')] : unknown, 'num', (d) => d.totalBytes],
], { none: 'The broker does not answer, so its disks are unknown.' }), muted(endpoints.join(' · ')));

/** @param {{id: string, tab: string}} props */
export function Broker({ id, tab }) {
  const { cluster, operations, rows } = useBrokers();
  const b = rows.find((row) => String(row.id) === id);
  const actions = b && operations.data && mayOperate() && !b.kinds.includes('decommission') && [!b.kinds.includes('maintenance') && maintenanceButton(b.id), decommissionButton(b.id)];
  return html`${heading(`Broker ${id}`, [['/brokers', 'Brokers']], actions)}
    ${loaded(cluster, () => !b ? empty('There is no such broker. It may have been decommissioned.') : [
    stats({
      State: state(b), Replicas: count(b.share?.now.replicas), Leaders: count(b.share?.now.leaders), Logs: size(logBytes(b)),
      ...may('Alter') && { Produced: perSecond(b.produced), Fetched: perSecond(b.fetched), Connections: count(b.usage?.connections) },
    }),
    b.kinds.includes('maintenance') && h(Maintenance, { broker: b.id, up: b.state === 'running' }),
    b.kinds.includes('decommission') && operations.data && h(UnderWay, operations.data),
    tabs((rest) => `/brokers/${id}${rest}`, tab, [
      ['', 'Disks', () => diskCard(b)], ['configs', 'Configs', () => h(ConfigTable, { path: `/brokers/${id}/configs` }), may('DescribeConfigs')],
    ]),
  ])}`;
}
