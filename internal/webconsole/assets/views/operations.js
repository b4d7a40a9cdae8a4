// The operations of the balancer. A page only starts, follows and cancels them: the active controller does the work.
import { h } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { access, may } from '../lib/access.js';
import { request, useApi } from '../lib/api.js';
import { count, plural, sentence, size } from '../lib/format.js';
import { ask, field, opens, tick, withValue } from '../lib/forms.js';
import { planForm } from '../lib/plan.js';
import { navigate, withParams } from '../lib/router.js';
import { bar, card, empty, html, link, loaded, muted, notice, table, withCommands } from '../lib/widgets.js';

/** @import { Resource } from '../lib/api.js' */
/** @typedef {{kind: string, broker?: number, topic?: string, factor?: number | string, throttle?: string, force?: string}} Subject */

export const mayOperate = () => may('Alter', 'AlterConfigs');

/** @param {Subject} subject */
const pathOf = ({ kind, broker, topic, factor, throttle, force }) => withParams(`/operations/${kind}`, { broker, topic, factor, throttle, force });

/** @param {Api.Obstacle[]} list @param {string} tone */
const obstacles = (list, tone) => list.map((o) => notice([sentence(o.cause), html` <b>Fix:</b> `, withCommands(o.fix)], tone));

/** @param {string} label @param {Api.Move[]} moves @param {number} total */
const moveTable = (label, moves, total) => html`${table(label, moves, [
  ['Partition', (m) => m.partition, 'name'], ['From', (m) => m.from.join(', ')], ['To', (m) => m.to.join(', ')], ['To copy', (m) => size(m.bytes), 'num'],
])}${total > moves.length && html`<footer>${muted(`and ${count(total - moves.length)} more`)}</footer>`}`;

/** @param {keyof Api.Share} part @param {(n: number) => string} format @returns {(b: Api.BrokerShare) => string} */
const change = (part, format) => (b) => [...new Set([format(b.now[part]), format(b.after[part])])].join(' → ');

/** @param {Api.Proposal<Api.Plan>} proposal */
const planDetails = ({ lines = [], details: { state, says, brokers, moves, moveCount, ...plan } }) => state === 'idle' ? notice(says[0], 'ok') : [
  state === 'running' && notice('This is under way already. Confirming only changes its throttle.'),
  obstacles(plan.obstacles, 'bad'), html`<ul class="steps">${lines.map(({ text }) => html`<li>${text}</li>`)}</ul>`,
  brokers.length > 0 && html`<div class="card">${table('Brokers now and afterwards', brokers, [
    ['Broker', (b) => b.id], ['Replicas', change('replicas', count), 'num'], ['Leaders', change('leaders', count), 'num'], ['Size', change('bytes', size), 'num'],
  ])}</div>`,
  moves.length > 0 && html`<details><summary>${plural(moveCount, 'move')}</summary><div class="card">${moveTable('Planned moves', moves, moveCount)}</div></details>`,
  obstacles(plan.risks, 'warn'), plan.risks.length > 0 && tick('Accept these risks', 'force', true),
];

/** Shows the plan of an operation, and starts it. @param {{subject: Subject, confirm: string, close: () => void, about?: string, least?: number}} props */
function Start({ subject, confirm, close, about, least }) {
  const { kind, broker } = subject;
  const [factor, setFactor] = useState(String(subject.factor ?? ''));
  const [throttle, setThrottle] = useState('');
  const removes = kind === 'decommission';
  return planForm({
    close, confirm, danger: removes || Number(factor) < Number(subject.factor), show: planDetails,
    change: { method: 'POST', path: pathOf({ ...subject, factor, throttle }) }, params: ({ force }) => ({ force: force && 'true' }),
    typed: removes ? ['broker’s id', String(broker)] : undefined, done: () => removes && navigate('/brokers'),
    inputs: html`${about && html`<p>${about}</p>`}
      ${kind !== 'maintenance' && html`<div class="row wide">
        ${subject.factor && field(`Replication factor (now ${subject.factor})`, { type: 'number', required: true, min: least, value: factor, onInput: withValue(setFactor) })}
        ${field('Throttle per broker and second', { value: throttle, placeholder: 'Cluster default, or such as 100MiB', onInput: withValue(setThrottle) })}
      </div>`}`,
  });
}

export const rebalanceButton = () => opens('Rebalance', 'Rebalance the cluster?', (close) => h(Start, {
  close, subject: { kind: 'rebalance' }, confirm: 'Start', about: 'This evens out replicas, leaders and disk use, and moves as few bytes as it can.',
}), 'primary');

/** @param {Api.Topic} topic */
export const replicationButton = ({ name, replicationFactor, internal }) => opens('Change replication', `Change the replication factor of ${name}`, (close) => h(Start, {
  close, subject: { kind: 'replication', topic: name, factor: replicationFactor }, confirm: 'Change', least: internal ? replicationFactor : 1,
}));

/** @param {number} broker */
export const decommissionButton = (broker) => opens('Decommission', `Decommission broker ${broker}?`, (close) => h(Start, {
  close, subject: { kind: 'decommission', broker }, confirm: 'Decommission',
  about: `This moves all replicas off the broker and removes it from the cluster. It cannot join again with its log directories.${
    broker === access.session?.node ? ' It serves this console, so follow the end on another node’s.' : ''}`,
}), 'danger');

/** @param {number} broker */
export const maintenanceButton = (broker) => opens('Start maintenance', `Put broker ${broker} into maintenance?`, (close) => h(Start, {
  close, subject: { kind: 'maintenance', broker }, confirm: 'Start',
}));

/** Says whether a node in maintenance can stop, and ends the maintenance. @param {{broker: number, up: boolean}} props */
export function Maintenance({ broker, up }) {
  const subject = { kind: 'maintenance', broker };
  /** @type {Resource<Api.Plan>} */
  const resource = useApi(pathOf(subject), { every: 1000 });
  const absence = resource.data?.absence ?? [];
  /** @param {Api.Plan} plan */
  function verdict(plan) {
    if (resource.error || plan.state !== 'running') return false; // an old answer must not say that it can stop
    if (!up) return notice(`Broker ${broker} is down. Start it, and end the maintenance when it is in sync.`);
    const against = [...plan.obstacles, ...plan.risks];
    return against.length > 0 ? [html`<p><b>Do not stop broker ${broker} yet.</b></p>`, obstacles(against, 'warn')] : notice(`Broker ${broker} can stop now. Afterwards, end the maintenance.`, 'ok');
  }
  return card('In maintenance', html`<div class="body stack">${loaded(resource, verdict)}</div>`, mayOperate() && ask('End maintenance', {
    title: `End the maintenance of broker ${broker}?`, confirm: 'End',
    body: [html`<p>The broker gets its leadership back.</p>`, obstacles(absence, 'warn'), absence.length > 0 && tick('End it anyway', 'force', true)],
    submit: ({ force }) => request('DELETE', pathOf({ ...subject, force: force && 'true' })),
  }, 'primary'));
}

/** @param {Api.RunningOperation} o */
const cancelButton = (o) => ask('Cancel', {
  title: `Cancel ${o.name}?`, confirm: 'Stop the work', submit: () => request('DELETE', pathOf(o)),
  body: html`<p>The moves that are running are reverted. Replicas that have moved stay where they are.</p>`,
}, 'quiet');

/** The progress of the operations, whoever started them. @param {Api.Operations} state */
export function UnderWay({ operations, progress, paused, left, bytes, moves, moveCount, automatic, ...state }) {
  const seen = useRef({ bytes: 0, left: 0, names: /** @type {Set<string>} */ (new Set()) }).current;
  const moving = operations.filter((o) => o.kind !== 'maintenance');
  const busy = moving.length > 0 || left > 0;
  const tone = paused ? 'warn' : 'info';
  Object.assign(seen, busy ? { bytes: Math.max(seen.bytes, bytes), left: Math.max(seen.left, left) } : { bytes: 0, left: 0 });
  for (const { name } of moving) seen.names.add(name);
  const ended = [...seen.names].filter((name) => !moving.some((o) => o.name === name));
  return card('Under way', [
    ended.map((name) => notice(sentence(`${name} has ended`))),
    operations.length + moveCount + ended.length === 0 && empty('No operation is under way.'),
    operations.map((o) => html`<div class="progress operation" key=${o.name}><b>${sentence(o.name).slice(0, -1)}</b>
      ${o.kind === 'maintenance' ? link(`/brokers/${o.broker}`, 'Open') : mayOperate() && cancelButton(o)}</div>`),
    busy && html`<div class="progress">${seen.bytes > 0 ? bar(seen.bytes - bytes, seen.bytes, tone) : bar(seen.left - left, seen.left, tone)}
      <span>${sentence(progress)} ${paused ? 'It goes on by itself once the cause below is gone.' : 'The work goes on if you close this page.'}</span></div>`,
    obstacles(state.obstacles, 'warn'), moveCount > 0 && moveTable('Running moves', moves, moveCount),
  ], automatic && muted('Automatic balancing is on'));
}
