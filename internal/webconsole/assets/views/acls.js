import { h } from 'preact';
import { useState } from 'preact/hooks';
import { access, may } from '../lib/access.js';
import { refresh, request, useApi } from '../lib/api.js';
import { count, sentence } from '../lib/format.js';
import { ask, DialogForm, field, opens, searchField, select, tick, withValues } from '../lib/forms.js';
import { param, setParams, withParams } from '../lib/router.js';
import { badge, card, code, empty, html, loaded, muted, notice, table } from '../lib/widgets.js';

/** @import { Resource } from '../lib/api.js' */

const aclsMax = 5000;

/** The types of resource that the forms offer, with their operations. @type {Record<string, [name: string, operations: string[]]>} */
const types = {
  topic: ['Topic', ['Read', 'Write', 'Create', 'Delete', 'Alter', 'Describe', 'DescribeConfigs', 'AlterConfigs']],
  group: ['Group', ['Read', 'Delete', 'Describe', 'DescribeConfigs', 'AlterConfigs']],
  'transactional-id': ['Transactional id', ['Write', 'Describe']],
  cluster: ['Cluster', ['Describe', 'Alter', 'Create', 'ClusterAction', 'DescribeConfigs', 'AlterConfigs', 'IdempotentWrite']],
};
const typeOptions = Object.entries(types).map(([type, [name]]) => [type, name]);
const roles = [['consumer', 'Allow to consume'], ['producer', 'Allow to produce'], ['allow', 'Allow operations'], ['deny', 'Deny operations']];

/** @param {string} effect */
const ifOpen = (effect) => access.permissions?.openWithoutAcls && notice([code('allow.everyone.if.no.acl.found'), ` is true, so ${effect}`], 'warn');

/** @param {{close: () => void}} props */
function AddACLs({ close }) {
  const [role, setRole] = useState('consumer');
  const [type, setType] = useState('topic');
  const named = { consumer: ['topic', 'group'], producer: ['topic', 'transactional-id'] }[role];
  const operations = [...types[type][1], 'All'];
  const [searched] = useState(/^(User|Group):./.test(param('search')) ? param('search') : ''); // as the link of a user sets it
  /** @param {string} kind */
  const nameField = (kind, required = !named || kind !== 'transactional-id') => field(`${types[kind][0]}${required ? '' : ' (optional)'}`, { key: kind, name: kind, required, placeholder: 'A name, or * for all' });
  return h(DialogForm, {
    close, confirm: 'Add', danger: role === 'deny',
    body: html`<div class="row">
        ${field('User', { name: 'principal', required: true, defaultValue: searched, placeholder: 'A name, Group:NAME, or * for everyone' })}
        ${select('Rule', role, roles, setRole)}
      </div>
      <div class="row">${named ? named.map((kind) => nameField(kind)) : [select('Resource', type, typeOptions, setType), type !== 'cluster' && nameField(type)]}</div>
      ${role === 'consumer' && html`<small>For a consumer that joins no group, choose Allow operations, and tick Read.</small>`}
      ${(named || type !== 'cluster') && tick('The names are prefixes', 'prefix')}
      ${!named && html`<fieldset key=${type}><legend>Operations</legend>${operations.map((operation) => tick(operation, operation))}</fieldset>`}
      ${field('From host', { name: 'host', placeholder: 'Any' })}
      ${ifOpen('the first ACL of a resource shuts everyone else out of it, except super users. That includes you and the brokers.')}
      ${role === 'deny' && notice('A denial wins over every permission, and applies to running clients at once. Only super users are exempt.', 'warn')}`,
    submit: (values) => request('POST', '/acls', {
      principal: values.principal.trim(), host: values.host.trim(), prefix: Boolean(values.prefix),
      consumer: role === 'consumer', producer: role === 'producer', deny: role === 'deny', operations: operations.filter((operation) => values[operation]),
      resources: (named?.filter((kind) => values[kind]) ?? [type]).map((kind) => ({ type: kind, name: values[kind]?.trim() })),
    }),
  });
}

/** @param {Api.ACL} a */
const resourceOf = (a) => a.type === 'cluster' ? 'the cluster' : [`${a.type} `, code(a.name), a.pattern === 'prefixed' && [' ', badge('prefix', 'info')]];

/** The ACLs of one principal on one resource, which differ only in their operation. @typedef {Api.ACL & {operations: string[]}} Grant */

/** @param {Api.ACL} a */
const grantKey = (a) => JSON.stringify([a.principal, a.type, a.name, a.pattern, a.permission, a.host]);

/** @param {Api.ACL[]} acls @returns {Grant[]} */
function grantsOf(acls) {
  const groups = Map.groupBy(acls, grantKey);
  return [...groups].sort(([a], [b]) => a.localeCompare(b)).map(([, all]) => ({ ...all[0], operations: all.map((a) => a.operation).sort() }));
}

/** @param {Grant} grant @param {import('../lib/forms.js').Values} values has the operations that are ticked */
async function deleteACLs({ operations, ...acl }, values) {
  const chosen = operations.length > 1 ? operations.filter((operation) => values[operation]) : operations;
  if (chosen.length === 0) throw new Error('Tick the operations to delete.');
  try {
    for (const operation of chosen) await request('DELETE', withParams('/acls', { ...acl, operation }));
  } finally {
    refresh(); // after a failure, the dialog lists those that are left
  }
}

/** @param {string} principal */
const appliesToUser = (principal) => [`User:${access.session?.user}`, 'User:*'].includes(principal)
  || access.session?.groups?.some((name) => principal === `Group:${name}`);

/** @param {Grant} g */
const deleteButton = (g, one = g.operations.length === 1) => ask('Delete', {
  title: one ? 'Delete this ACL?' : 'Delete these ACLs?', confirm: 'Delete', danger: true, submit: (values) => deleteACLs(g, values),
  body: html`<p>${code(g.principal)} is ${g.permission === 'deny' ? 'denied' : 'allowed'} ${g.operations.join(', ')} on ${resourceOf(g)} from ${g.host === '*' ? 'any host' : g.host}. The change applies to running clients at once.</p>
    ${!one && html`<fieldset><legend>Operations to delete</legend>
      ${g.operations.map((operation) => html`<label class="check" key=${operation}><input type="checkbox" name=${operation} defaultChecked />${operation}</label>`)}
    </fieldset>`}
    ${ifOpen('a resource is open to everyone when its last ACL is deleted.')}
    ${appliesToUser(g.principal) && g.permission === 'allow' && notice('It applies to you, so you may lose this permission.', 'warn')}`,
}, 'quiet');

export function ACLs() {
  const enabled = access.permissions?.authorizer ?? true;
  /** @type {Resource<{total: number, acls: Api.ACL[], warnings?: string[]}>} */
  const resource = useApi(enabled ? withParams('/acls', { search: param('search'), limit: aclsMax }) : null);
  if (!enabled) return html`<section class="card">${empty(['This cluster has no authorizer, so it allows everything. Set ', code('authorizer.class.name'), ' to use ACLs.'])}</section>`;
  /** @type {import('../lib/widgets.js').Column<Grant>[]} */
  const columns = [
    ['Principal', (g) => g.principal, 'name', (g) => g.principal], ['Resource', resourceOf, 'name', (g) => g.type + g.name],
    ['Operations', (g) => [badge(g.permission, g.permission === 'deny' ? 'bad' : 'ok'), g.operations.join(', ')], 'name', (g) => g.permission + g.operations.join()],
    ['Host', (g) => g.host === '*' ? muted('any') : code(g.host), '', (g) => g.host],
  ];
  if (may('Alter')) columns.push(['Change', (g) => deleteButton(g), 'num']);
  return html`<section class="card">
    <div class="toolbar">${searchField('Search ACLs')}${may('Alter') && html`<div class="last">${opens('Add ACLs', 'Add ACLs', (close) => h(AddACLs, { close }), 'primary')}</div>`}</div>
    ${loaded(resource, ({ acls, total, warnings }) => [
    warnings?.map((warning) => notice(sentence(warning), 'warn')),
    total > acls.length && notice(`These are the first ${count(acls.length)} of ${count(total)} ACLs. Search to see the others.`, 'warn'),
    table('ACLs', grantsOf(acls), columns, {
      key: grantKey, paged: true, none: param('search') ? 'No ACL matches.' : 'No ACLs yet.',
    }),
  ])}</section>`;
}

/** @param {Api.Decision} d */
const decisionText = (d) => html`${d.operation} on ${d.resourceType.toLowerCase()} ${code(d.resource)} for ${code(d.principal)} from ${d.host}. ${sentence(d.reason)}`;

/** A consumer needs Read on its group too. @param {Api.Decision} d @param {Api.Decision} [ofGroup] */
function verdict(d, ofGroup) {
  if (!d.allowed) return notice([html`<b>Denied: </b>`, decisionText(d)], 'warn');
  if (ofGroup && !ofGroup.allowed) return notice([html`<b>Denied: </b>`, decisionText(ofGroup), ' The topic itself may be read.'], 'warn');
  if (!d.onlyOutsideGroups) return notice([html`<b>Allowed: </b>`, decisionText(d), ofGroup && [' ', decisionText(ofGroup)]], 'ok');
  return notice([html`<b>Denied in a consumer group: </b>`, 'this user may read no group. Outside a group, it has ', decisionText(d)], 'warn');
}

export function Decision() {
  const type = Object.hasOwn(types, param('type')) ? param('type') : 'topic';
  const operations = types[type][1];
  const operation = operations.includes(param('operation')) ? param('operation') : operations[0];
  const consumes = type === 'topic' && operation === 'Read';
  const [principal, name, host, group] = [param('principal'), param('name'), param('host'), consumes ? param('consumerGroup') : ''];
  /** @param {string} resource */
  const pathOf = (resource) => principal && (name || type === 'cluster') ? withParams('/acls/decision', { principal, operation, host, resource }) : null;
  /** @type {Resource<Api.Decision>[]} */
  const [decision, ofGroup] = [useApi(pathOf(`${type}:${name}`)), useApi(group ? pathOf(`group:${group}`) : null)];
  return card('Check a request', html`<form class="toolbar" onSubmit=${withValues(setParams)}>
      ${field('User', { name: 'principal', required: true, defaultValue: principal })}
      ${select('Resource', type, typeOptions, (next) => setParams({ type: next }))}
      ${type !== 'cluster' && field('Name', { name: 'name', required: true, defaultValue: name })}
      ${select('Operation', operation, operations.map((o) => [o, o]), (next) => setParams({ operation: next }))}
      ${consumes && field('Consumer group', { name: 'consumerGroup', defaultValue: group })}
      ${field('From host', { name: 'host', defaultValue: host, placeholder: '127.0.0.1' })}
      <button class="primary">Explain</button>
    </form>
    ${(decision.data || decision.error) && loaded(decision, (d) => [
    group ? loaded(ofGroup, (g) => verdict(d, g)) : verdict(d), d.warning && notice(sentence(d.warning), 'warn'),
  ])}`,
  muted('Names the ACL or the setting that decides'));
}
