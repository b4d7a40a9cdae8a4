import { h } from 'preact';
import { useApi } from '../lib/api.js';
import { jsonTokens } from '../lib/bytes.js';
import { count, unknown } from '../lib/format.js';
import { copyButton, searchField, select, useSettled } from '../lib/forms.js';
import { param, setParams, subjectPath, topicPath, withParams } from '../lib/router.js';
import { card, code, empty, explained, heading, html, link, loaded, pager, pageSize, pageStart, stats, table } from '../lib/widgets.js';
import { coloured } from './record.js';
import { registerButton, subjectActions, typeNames } from './subjectchanges.js';

/** @import { Resource } from '../lib/api.js' */

/** Schemas seldom change, and a list may cost a hundred requests to another service. */
const every = 15_000;

const howToTurnOn = () => card('There is no schema registry', html`<div class="body stack">
  <p>To turn on Quire’s own, add this line to the settings of each broker, and restart them:</p>
  <p>${code('schema.registry.listener=127.0.0.1:8081')}</p>
  <p>To show another registry here, give its URL:</p>
  <p>${code('quire cluster config console.schema.registry.url=http://HOST:8081')}</p>
</div>`);

export function Subjects() {
  const search = useSettled(param('search'));
  /** @type {Resource<Api.Subjects>} */
  const list = useApi(withParams('/subjects', { search, offset: pageStart(), limit: pageSize }), { every });
  if (list.data?.registry === 'none') return [heading('Schemas', []), howToTurnOn()];
  const none = search ? 'No subject matches.' : 'No subjects yet. One appears when a serializer or quire schema register adds a schema.';
  return html`${heading('Schemas', [], list.data?.registry === 'built-in' && registerButton())}
    <section class="card"><div class="toolbar">${searchField('Search subjects')}</div>
      ${loaded(list, ({ subjects, total }) => [table('Subjects', subjects, [
    ['Subject', (s) => link(subjectPath(s.subject), s.subject), 'name'],
    ['Type', (s) => s.error ? explained('unknown', s.error) : typeNames[s.type ?? '']],
    ['Latest version', (s) => count(s.version), 'num'], ['Schema id', (s) => s.id ?? unknown, 'num'],
    ['Compatibility', (s) => s.compatibility ?? unknown],
  ], { key: (s) => s.subject, none }), pager(total)])}
    </section>`;
}

/** @param {string} line of a unified diff */
function diffLine(line) {
  if (line.startsWith('+')) return html`<ins class="ok">${line}</ins>`;
  if (line.startsWith('-')) return html`<del class="bad">${line}</del>`;
  return html`<span class=${line.startsWith('@@') ? 'muted' : ''}>${line}</span>`;
}

/** @param {{name: string, from: string, to: number}} props */
function Difference({ name, from, to }) {
  /** @type {Resource<{diff: string}>} */
  const resource = useApi(withParams('/subject/diff', { name, from, to }), { every: 0 });
  return card(`Changes from version ${from} to version ${to}`, loaded(resource, ({ diff }) => diff
    ? html`<div class="body payload"><pre tabindex="0" class="whole diff">${diff.trimEnd().split('\n').map(diffLine)}</pre></div>`
    : empty('The texts and the references are the same.')));
}

/** @param {Api.SubjectVersion} v */
const definition = (v) => [
  card('Definition', html`<div class="body payload"><pre tabindex="0" class="whole">${coloured(jsonTokens(v.schema)) ?? v.schema}</pre></div>`, copyButton(() => v.schema)),
  v.references.length > 0 && card('References', table('References', v.references, [
    ['Name', (r) => r.name, 'name'], ['Subject', (r) => link(subjectPath(r.subject, r.version), r.subject), 'name'],
    ['Version', (r) => r.version, 'num'],
  ])),
];

/** @param {{name: string}} props */
export function Subject({ name }) {
  /** @type {Resource<Api.SubjectVersion>} */
  const resource = useApi(withParams('/subject', { name, version: param('version') }), { every });
  const from = param('from');
  return html`${heading(name, [['/schemas', 'Schemas']], resource.current && resource.data && subjectActions(resource.data))}
    ${loaded(resource, (v) => {
    const options = v.versions.toReversed().map((n, i) => [String(n), `Version ${n}${i === 0 ? ' (latest)' : ''}`]);
    const others = options.filter(([n]) => n !== String(v.version));
    return [
      stats({
        Type: typeNames[v.type], 'Schema id': v.id, Compatibility: v.compatibility, ...v.mode && { Mode: v.mode },
        ...v.topic && { Topic: link(topicPath(v.topic), v.topic) },
      }, 'figures'),
      html`<section class="card"><div class="toolbar">
        ${select('Show', String(v.version), options, (version) => setParams({ version, from: from === version ? '' : from }))}
        ${others.length > 0 && select('Compare with', from, [['', 'No version'], ...others], (other) => setParams({ from: other }))}
      </div></section>`,
      from && h(Difference, { key: `${from} ${v.version}`, name, from, to: v.version }),
      definition(v),
    ];
  })}`;
}
