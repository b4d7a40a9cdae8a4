import { h } from 'preact';
import { useState } from 'preact/hooks';
import { useApi } from '../lib/api.js';
import { field, opens, searchField, withValue } from '../lib/forms.js';
import { planForm } from '../lib/plan.js';
import { param, topicPath } from '../lib/router.js';
import { badge, code, html, loaded, table } from '../lib/widgets.js';

/** @import { Resource } from '../lib/api.js' */
/** @import { Column } from '../lib/widgets.js' */

/** From the most to the least specific. @type {Record<string, string>} */
const sources = {
  DYNAMIC_TOPIC_CONFIG: 'this topic', DYNAMIC_BROKER_CONFIG: 'broker override', DYNAMIC_DEFAULT_BROKER_CONFIG: 'cluster default',
  STATIC_BROKER_CONFIG: 'server.properties', DEFAULT_CONFIG: 'default',
};

/** @param {Api.Config} c */
const rank = (c) => Object.keys(sources).indexOf(c.source);

/** @param {Api.Config} c */
const isOwn = (c) => c.source === 'DYNAMIC_TOPIC_CONFIG';

/** @param {Api.Config} c */
const outcome = (c) => html`<p>The topic then has ${code(`${c.key}=${c.value}`)}${c.meaning && html`, which is <b>${c.meaning}</b>`}.</p>`;

/** The props of a PlanForm that changes configs. @param {string} topic @param {Record<string, string | null>} body null resets one */
export const configChange = (topic, body) => ({
  change: { method: 'PATCH', path: `${topicPath(topic)}/configs`, body },
  /** @param {Api.Proposal<Api.ConfigPreview>} plan @param {import('../lib/widgets.js').Content} lines */
  show: (plan, lines) => [plan.details.configs.map(outcome), lines],
});

/** Sets or resets a config. @param {{topic: string, config: Api.Config, reset: boolean, close: () => void}} props */
function Change({ topic, config: { key, value, doc }, reset, close }) {
  const [text, setText] = useState(value ?? '');
  const example = key.endsWith('.ms') ? 'A duration such as 3d or 90m, or milliseconds.' : key.endsWith('.bytes') && 'A size such as 10GiB, or bytes.';
  return planForm({
    close, confirm: reset ? 'Reset' : 'Save', ...configChange(topic, { [key]: reset ? null : text }),
    inputs: html`<p class="muted">${doc}</p>
      ${!reset && html`<div>${field('Value', { value: text, onInput: withValue(setText) })}<small>${example}</small></div>`}`,
  });
}

/** @param {{path: string, actions?: Column<Api.Config>}} props */
export function ConfigTable({ path, actions }) {
  /** @type {Resource<{configs: Api.Config[]}>} */
  const resource = useApi(path);
  /** @param {Api.Config[]} configs */
  const shown = (configs) => configs.filter((c) => c.key.includes(param('search').trim().toLowerCase())).sort((a, b) => rank(a) - rank(b));
  return html`<section class="card configs"><div class="toolbar">${searchField('Search configs')}</div>
    ${loaded(resource, ({ configs }) => table('Configs', shown(configs), [
    ['Config', (c) => html`<b>${c.key}</b><small class="minor">${c.doc}</small>`, 'text', (c) => c.key],
    ['Value', (c) => html`${c.value === null && c.source !== 'DEFAULT_CONFIG' ? badge('hidden') : code(c.value)}<small>${c.meaning}</small>`, 'setting'],
    ['Source', (c) => badge(sources[c.source] ?? c.source, c.source === 'DEFAULT_CONFIG' ? '' : 'info'), actions ? 'minor' : '', rank], ...actions ? [actions] : [],
  ], { key: (c) => c.key, none: 'No config matches.', paged: true }))}
  </section>`;
}

/** @param {Api.Topic} topic */
export function Configs({ name, allowed }) {
  const path = `${topicPath(name)}/configs`;
  /** @param {Api.Config} config */
  const buttons = (config) => [
    isOwn(config) && opens('Reset', `Reset ${config.key}?`, (close) => h(Change, { topic: name, config, close, reset: true }), 'quiet'),
    opens('Edit', `Edit ${config.key}`, (close) => h(Change, { topic: name, config, close, reset: false }), 'quiet'),
  ];
  return h(ConfigTable, { path, actions: allowed.includes('AlterConfigs') ? ['Change', buttons, 'num'] : undefined });
}
