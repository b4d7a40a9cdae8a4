import { h } from 'preact';
import { useState } from 'preact/hooks';
import { query, request } from '../lib/api.js';
import { sentence } from '../lib/format.js';
import { ask, choice, field, opens, pairs, select, useAction, valuesOf, withValues } from '../lib/forms.js';
import { menu } from '../lib/menu.js';
import { askWithPlan } from '../lib/plan.js';
import { navigate, subjectPath, withParams } from '../lib/router.js';
import { button, html, notice } from '../lib/widgets.js';

/** @import { Values } from '../lib/forms.js' */
/** @typedef {{compatible: boolean, problems: string[], existing?: {version: number, latest: number}}} Verdict */

/** @type {Record<string, string>} */
export const typeNames = { AVRO: 'Avro', JSON: 'JSON Schema', PROTOBUF: 'Protobuf' };

const levels = ['BACKWARD', 'BACKWARD_TRANSITIVE', 'FORWARD', 'FORWARD_TRANSITIVE', 'FULL', 'FULL_TRANSITIVE', 'NONE'];

/** @param {string} text lines of name=subject:version */
const referencesOf = (text) => pairs(text).map(([name, target]) => {
  const parts = /^(.+):(\d+)$/.exec(target);
  if (!parts) throw new Error(`Expected name=subject:version, got “${name}=${target}”.`);
  return { name, subject: parts[1], version: Number(parts[2]) };
});

/** @param {{version: number, latest: number}} existing */
const existingNotice = ({ version, latest }) => notice(version === latest
  ? `Nothing is registered, because this schema already is version ${version}, the latest.`
  : `Nothing is registered, because this schema already is version ${version}. Version ${latest} stays the latest until you delete it.`, 'warn');

/** @param {{from?: Api.SubjectVersion, close: () => void}} props from is the version with which the form begins */
function RegisterForm({ from, close }) {
  const [schemaType, setType] = useState(from?.type ?? 'AVRO');
  const [verdict, setVerdict] = useState(/** @type {Verdict | null} */ (null));
  const { run, busy, failure } = useAction();
  /** @param {Values} values @param {boolean} registers */
  const send = (values, registers) => run(async () => {
    const name = from?.subject ?? values.subject.trim();
    const body = { schemaType, schema: values.schema, references: referencesOf(values.references) };
    /** @type {Verdict} */
    const checked = await query(withParams('/subject/check', { name }), body);
    if (!registers || !checked.compatible || checked.existing) return setVerdict(checked);
    const { version } = /** @type {{version: number}} */ (await request('POST', withParams('/subject', { name }), body));
    close();
    navigate(subjectPath(name, version));
  });
  /** @param {Event} event */
  function check(event) {
    const { form } = /** @type {HTMLButtonElement} */ (event.currentTarget);
    if (form?.reportValidity()) send(valuesOf(form), false);
  }
  const references = from?.references.map((r) => `${r.name}=${r.subject}:${r.version}`).join('\n');
  return html`<form class="stack" onInput=${() => setVerdict(null)} onSubmit=${withValues((values) => send(values, true))}>
    <div class="row">
      ${!from && field('Subject', { name: 'subject', required: true, placeholder: 'orders-value' })}
      ${select('Type', schemaType, Object.entries(typeNames), setType)}
    </div>
    ${field('Definition', { name: 'schema', rows: 14, required: true, defaultValue: from?.schema }, 'textarea')}
    ${field('References, one name=subject:version per line', { name: 'references', rows: 2, defaultValue: references }, 'textarea')}
    ${verdict?.existing ? existingNotice(verdict.existing) : verdict?.compatible && notice('This schema can be registered.', 'ok')}
    ${verdict?.problems.map((problem) => notice(sentence(problem), 'bad'))}${failure}
    <div class="actions end">
      ${button('Cancel', close)}<button type="button" aria-disabled=${busy} onClick=${check}>Check</button>
      <button class="primary" aria-disabled=${busy}>Register</button>
    </div>
  </form>`;
}

export const registerButton = () => opens('Register a schema', 'Register a schema', (close) => h(RegisterForm, { close }), 'primary');

/** @param {unknown} _ @param {import('../lib/widgets.js').Content} lines */
const afterDeletion = (_, lines) => [lines, html`<p>Existing records can still be decoded.</p>`];

/** @param {Api.SubjectVersion} v */
const levelButton = ({ subject: name, compatibility }) => ask('Change compatibility', {
  title: `Compatibility of ${name}`, confirm: 'Change',
  body: choice('Level', 'compatibility', [compatibility, ...levels.filter((level) => level !== compatibility)]),
  submit: (values) => request('PUT', withParams('/subject/compatibility', { name }), values),
});

/** @param {Api.SubjectVersion} v */
const deleteVersionButton = ({ subject: name, version }) => askWithPlan('Delete this version', {
  title: `Delete version ${version} of ${name}?`, confirm: 'Delete', danger: true, show: afterDeletion,
  change: { method: 'DELETE', path: withParams('/subject', { name, version }) }, done: () => navigate(subjectPath(name)),
}, 'danger');

/** @param {Api.SubjectVersion} v */
const deleteSubjectButton = ({ subject: name }) => askWithPlan('Delete subject', {
  title: `Delete all versions of ${name}?`, confirm: 'Delete', danger: true, show: afterDeletion, typed: ['subject’s name', name.trim()],
  change: { method: 'DELETE', path: withParams('/subject', { name }) }, done: () => navigate('/schemas'),
}, 'danger');

/** @param {Api.SubjectVersion} v */
export const subjectActions = (v) => [
  v.allowed.includes('Write') && opens('New version', `New version of ${v.subject}`, (close) => h(RegisterForm, { from: v, close }), 'primary'),
  menu('Actions', [
    v.allowed.includes('AlterConfigs') && levelButton(v),
    v.allowed.includes('Delete') && v.versions.length > 1 && deleteVersionButton(v),
    v.allowed.includes('Delete') && deleteSubjectButton(v),
  ]),
];
