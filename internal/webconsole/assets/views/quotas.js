import { h } from 'preact';
import { useState } from 'preact/hooks';
import { may } from '../lib/access.js';
import { request, useApi } from '../lib/api.js';
import { count, size, unknown } from '../lib/format.js';
import { ask, DialogForm, field, Modal, opens, select, useSettled, withValue } from '../lib/forms.js';
import { card, html, loaded, notice, table } from '../lib/widgets.js';

/** @typedef {[key: string, title: string, format: (n: number) => string, example: string]} Kind */

/** @param {number} n */
const bytesPerSecond = (n) => `${size(n)}/s`;

/** @type {Kind[]} */
const clientKinds = [
  ['producer_byte_rate', 'Produce', bytesPerSecond, 'Per second, such as 10MiB'], ['consumer_byte_rate', 'Fetch', bytesPerSecond, 'Per second, such as 10MiB'],
  ['request_percentage', 'Request time', (n) => `${count(n)}%`, 'Percent of one thread'], ['controller_mutation_rate', 'Partition changes', (n) => `${count(n)}/s`, 'Per second'],
];
/** @type {Kind[]} */
const addressKinds = [['connection_creation_rate', 'New connections', (n) => `${count(n)}/s`, 'Per second']];

/** @type {Record<string, string>} */
const entityNames = { user: 'User', 'client-id': 'Client id', ip: 'IP address' };
const scopes = [['user', 'A user'], ['client-id', 'A client id'], ['user client-id', 'A client id of a user'], ['ip', 'An IP address']];

/** @param {Api.Quota} q */
const nameOf = ({ entity }) => Object.keys(entityNames).filter((type) => type in entity).map((type) => `${entityNames[type]} ${entity[type] ?? '(default)'}`).join(', ');

/** @typedef {Api.Quota['entity']} Entity */

/** @param {Api.Quota[]} stored @param {Entity} entity */
const quotaOf = (stored, entity) => stored.find((q) => Object.keys(entityNames).every((type) => q.entity[type] === entity[type]));

/**
 * Sets the quotas of one entity, and shows those that it has. It can be confirmed only while its preview is shown.
 * @param {{stored: Api.Quota[], entity: Entity, suggested?: Entity, fixed?: boolean, close: () => void}} props
 * entity is the first choice, or the only one if it is fixed. suggested has names for the other choices.
 */
function SetQuotas({ stored, entity: first, suggested, fixed, close }) {
  const [scope, setScope] = useState(Object.keys(entityNames).filter((type) => type in first).join(' '));
  const [names, setNames] = useState({ ...suggested, ...first });
  const [edits, setEdits] = useState(/** @type {Record<string, string>} */ ({})); // only these are sent, so the changes of others stay
  const types = scope.split(' ');
  const kinds = types.includes('ip') ? addressKinds : clientKinds;
  const entity = fixed ? first : Object.fromEntries(types.map((type) => [type, names[type] || null]));
  const before = quotaOf(stored, entity)?.values ?? {};
  const limits = kinds.filter(([key]) => key in edits && edits[key].trim() !== String(before[key] ?? '')).map(([key]) => [key, edits[key].trim() || null]);
  const change = limits.length > 0 ? JSON.stringify({ entity, values: Object.fromEntries(limits) }) : '';
  const settled = useSettled(change);
  /** @type {import('../lib/api.js').Resource<Api.QuotaPreview>} */
  const preview = useApi(settled ? '/quotas/preview' : null, { body: settled && JSON.parse(settled), every: 5000 });
  const shown = preview.current && settled === change ? preview : { current: false };
  return h(DialogForm, {
    close, confirm: 'Save', danger: shown.data?.limitsEverybody, blocked: !shown.data, submit: () => request('PATCH', '/quotas', JSON.parse(change)),
    body: html`${!fixed && [select('For', scope, scopes, setScope), html`<div class="row">${types.map((type) => field(entityNames[type], {
      key: type, defaultValue: names[type], placeholder: 'Empty: the default for each', onInput: withValue((name) => setNames({ ...names, [type]: name.trim() })),
    }))}</div>`]}
      <div class="pairs">${kinds.map(([key, title, , example]) => field(title, {
    key, placeholder: example, value: edits[key] ?? before[key] ?? '', onInput: withValue((text) => setEdits({ ...edits, [key]: text })),
  }))}</div>
      <p class="muted">Each broker applies a quota by itself, and slows a client that exceeds it.</p>
      <div class="stack preview">${change && loaded(shown, (p) => [
    html`<p><b>${p.says}</b></p>`, p.limitsEverybody && notice('This limits everybody who has no more specific quota, including running clients.', 'bad'),
  ])}</div>`,
  });
}

/** Says which quotas apply to a client, one for each line. @param {Api.Client} client */
export const limitsOf = ({ limits = {} }) =>
  clientKinds.filter(([key]) => key in limits).map(([key, title, format]) => html`<small>${title} up to ${format(limits[key])}</small>`);

/** Begins with the most specific quota that names the client. @param {{client: Api.Client, close: () => void}} props */
export function ClientQuotas({ client: { user, clientId }, close }) {
  /** @type {import('../lib/api.js').Resource<{quotas: Api.Quota[]}>} */
  const resource = useApi('/quotas', { every: 0 });
  // A quota for the anonymous user would be one for everybody without a login.
  const suggested = { ...user !== 'ANONYMOUS' && { user }, ...clientId && { 'client-id': clientId } };
  /** @type {Entity[]} */
  const own = [{ user, 'client-id': clientId }, { user }, { 'client-id': clientId }];
  return h(Modal, { title: 'Set a quota', close }, loaded(resource, ({ quotas }) => h(SetQuotas, {
    stored: quotas, suggested, close, entity: own.find((entity) => quotaOf(quotas, entity)) ?? (Object.keys(suggested).length > 0 ? suggested : { user: null }),
  })));
}

/** @param {Api.Quota} quota */
const buttons = (quota) => [
  opens('Edit', `Edit the quotas of ${nameOf(quota)}`, (close) => h(SetQuotas, { stored: [quota], entity: quota.entity, fixed: true, close }), 'quiet'),
  ask('Delete', {
    title: `Delete the quotas of ${nameOf(quota)}?`, confirm: 'Delete', danger: true, body: html`<p>Its clients then get the next quota that matches them, or none.</p>`,
    submit: () => request('PATCH', '/quotas', { entity: quota.entity, values: Object.fromEntries(Object.keys(quota.values).map((key) => [key, null])) }),
  }, 'quiet'),
];

/** @param {Api.Quota[]} quotas */
function quotaTable(quotas) {
  /** @type {import('../lib/widgets.js').Column<Api.Quota>[]} */
  const columns = [['For', nameOf, 'name', nameOf]];
  for (const [key, title, format] of [...clientKinds, ...addressKinds]) {
    if (quotas.some((q) => key in q.values)) columns.push([title, (q) => key in q.values ? format(q.values[key]) : unknown, 'num', (q) => q.values[key] ?? -1]);
  }
  if (may('AlterConfigs')) columns.push(['Change', buttons, 'num']);
  return table('Quotas', quotas.toSorted((a, b) => nameOf(a).localeCompare(nameOf(b))), columns, { key: (q) => JSON.stringify(q.entity), paged: true, none: 'No quotas, so no client is slowed.' });
}

export function Quotas() {
  /** @type {import('../lib/api.js').Resource<{quotas: Api.Quota[]}>} */
  const resource = useApi('/quotas');
  const add = opens('Add quota', 'Add a quota', (close) => h(SetQuotas, { stored: resource.data?.quotas ?? [], entity: { user: null }, close }), 'primary');
  return card('Quotas per broker', loaded(resource, ({ quotas }) => quotaTable(quotas)), may('AlterConfigs') && add);
}
