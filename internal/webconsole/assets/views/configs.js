import { h } from 'preact';
import { useState } from 'preact/hooks';
import { request, useApi } from '../lib/api.js';
import { plural, size } from '../lib/format.js';
import { DialogForm, field, opens, searchField, useSettled, withValue } from '../lib/forms.js';
import { param, topicPath } from '../lib/router.js';
import { badge, code, html, loaded, notice, table } from '../lib/widgets.js';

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

/** @param {Api.ConfigPreview} p */
function effect(p) {
  if (p.offsets > 0) {
    const files = p.segments > 0 ? ` (${plural(p.segments, 'segment')}, ${size(p.bytes)})` : '';
    return notice(`The next retention check then deletes ${plural(p.offsets, 'offset')}${files} from ${plural(p.partitions, 'partition')}. This cannot be undone.`, 'bad');
  }
  if (!p.canDelete) return false;
  return notice(`${p.missing ? 'This' : 'The next retention check deletes nothing because of it, but this'} change can remove records that would have been kept.`, 'warn');
}

/** Sets or resets a config. It can be confirmed only while its preview is shown. @param {{path: string, config: Api.Config, reset: boolean, close: () => void}} props */
function Change({ path, config: { key, value, doc }, reset, close }) {
  const [text, setText] = useState(value ?? '');
  const settled = useSettled(text);
  const body = { [key]: reset ? null : settled };
  /** @type {Resource<Api.ConfigPreview>} */
  const preview = useApi(`${path}/preview`, { body, every: 5000 });
  const shown = preview.current && settled === text ? preview : { current: false };
  const example = key.endsWith('.ms') ? 'A duration such as 3d or 90m, or milliseconds.' : key.endsWith('.bytes') && 'A size such as 10GiB, or bytes.';
  return h(DialogForm, {
    close, confirm: reset ? 'Reset' : 'Save', danger: shown.data?.canDelete, blocked: !shown.data, submit: () => request('PATCH', path, body),
    body: html`<p class="muted">${doc}</p>
      ${!reset && html`<div>${field('Value', { value: text, onInput: withValue(setText) })}<small>${example}</small></div>`}
      <div class="stack preview">${loaded(shown, (p) => [
    p.configs.map((c) => html`<p>The topic then has ${code(`${c.key}=${c.value}`)}${c.meaning && html`, which is <b>${c.meaning}</b>`}.</p>`), effect(p),
    p.warnings?.map((warning) => notice(warning, 'bad')),
  ])}</div>`,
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
    isOwn(config) && opens('Reset', `Reset ${config.key}?`, (close) => h(Change, { path, config, close, reset: true }), 'quiet'),
    opens('Edit', `Edit ${config.key}`, (close) => h(Change, { path, config, close, reset: false }), 'quiet'),
  ];
  return h(ConfigTable, { path, actions: allowed.includes('AlterConfigs') ? ['Change', buttons, 'num'] : undefined });
}
