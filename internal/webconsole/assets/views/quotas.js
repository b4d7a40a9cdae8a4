import { h } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { may } from '../lib/access.js';
import { request, useApi } from '../lib/api.js';
import { count, size, unknown } from '../lib/format.js';
import { ask, DialogForm, field, opens, select, useSettled, valuesOf } from '../lib/forms.js';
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

/**
 * Adds quotas, or edits those of one entity. It can be confirmed only while its preview is shown.
 * @param {{quota?: Api.Quota, names?: Record<string, string>, close: () => void}} props names suggests whom new quotas are for
 */
export function SetQuotas({ quota, names = {}, close }) {
  const [scope, setScope] = useState(Object.keys(names).join(' ') || 'user');
  const types = quota ? Object.keys(quota.entity) : scope.split(' ');
  const kinds = types.includes('ip') ? addressKinds : clientKinds;
  const [change, setChange] = useState(''); // the request, as JSON
  const [before] = useState(quota?.values ?? {}); // only what the user edits is sent, so that the changes of others stay
  const fields = useRef(/** @type {HTMLElement | null} */ (null));
  function read() {
    const values = valuesOf(/** @type {HTMLFormElement} */ (fields.current?.closest('form')));
    const limits = kinds.filter(([key]) => values[key].trim() !== String(before[key] ?? ''))
      .map(([key]) => [key, values[key].trim() || null]);
    const entity = quota?.entity ?? Object.fromEntries(types.map((type) => [type, values[type].trim() || null]));
    setChange(limits.length > 0 ? JSON.stringify({ entity, values: Object.fromEntries(limits) }) : '');
  }
  useLayoutEffect(read, [scope]);
  const settled = useSettled(change);
  /** @type {import('../lib/api.js').Resource<Api.QuotaPreview>} */
  const preview = useApi(settled ? '/quotas/preview' : null, { body: settled && JSON.parse(settled), every: 5000 });
  const shown = preview.current && settled === change ? preview : { current: false };
  return h(DialogForm, {
    close, confirm: 'Save', danger: shown.data?.limitsEverybody, blocked: !shown.data, submit: () => request('PATCH', '/quotas', JSON.parse(change)),
    body: html`${!quota && select('For', scope, scopes, setScope)}
      <div class="stack" ref=${fields} onInput=${read}>
        ${!quota && html`<div class="row">${types.map((type) =>
    field(entityNames[type], { key: type, name: type, defaultValue: names[type], placeholder: 'Empty: the default for each' }))}</div>`}
        <div class="pairs">${kinds.map(([key, title, , example]) =>
    field(title, { key, name: key, placeholder: example, defaultValue: before[key] }))}</div>
      </div>
      <p class="muted">Each broker applies a quota by itself, and slows a client that exceeds it.</p>
      <div class="stack preview">${change && loaded(shown, (p) => [
    html`<p><b>${p.says}</b></p>`, p.limitsEverybody && notice('This limits everybody who has no more specific quota, including running clients.', 'bad'),
  ])}</div>`,
  });
}

/** @param {Api.Quota} quota */
const buttons = (quota) => [
  opens('Edit', `Edit the quotas of ${nameOf(quota)}`, (close) => h(SetQuotas, { quota, close }), 'quiet'),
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
  return card('Quotas per broker', loaded(resource, ({ quotas }) => quotaTable(quotas)), may('AlterConfigs') && opens('Add quota', 'Add a quota', (close) => h(SetQuotas, { close }), 'primary'));
}
