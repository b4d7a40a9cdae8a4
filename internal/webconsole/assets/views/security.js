import { h } from 'preact';
import { access, may } from '../lib/access.js';
import { request, useApi } from '../lib/api.js';
import { ask, checkTyped, field, searchField, typedField } from '../lib/forms.js';
import { param, withParams } from '../lib/router.js';
import { badge, heading, html, link, loaded, notice, table, tabs } from '../lib/widgets.js';
import { ACLs, Decision } from './acls.js';
import { Quotas } from './quotas.js';

const passwordFields = () => ['Password', 'Password again'].map((label, i) => field(label, { name: i ? 'again' : 'password', type: 'password', required: true, autocomplete: 'new-password' }));

/** @param {string} method @param {string} name @param {import('../lib/forms.js').Values} values */
async function setPassword(method, name, { password, again }) {
  if (password !== again) throw new Error('The passwords differ: type them again.');
  await request(method, '/users', { name, password });
}

const createButton = () => ask('Create user', {
  title: 'Create a user', confirm: 'Create', submit: (values) => setPassword('POST', values.name.trim(), values),
  body: [field('Name', { name: 'name', required: true }), passwordFields(), html`<p class="muted">It can log in on a listener that has SCRAM-SHA-256 or SCRAM-SHA-512. Give it its rights under ACLs.</p>`],
}, 'primary');

const lockOut = () => [
  notice('You are signed in as this user. Its SCRAM password stops working at once, for you too. Unless another user may alter the cluster, nobody can then create users or ACLs by a password.', 'bad'),
  typedField('user’s name'),
];

/** @param {Api.User} user */
function userButtons({ name }) {
  const own = name === access.session?.user && notice('You are signed in as this user, and may be signed out.', 'warn');
  return [
    ask('Change password', {
      title: `Change the password of ${name}`, confirm: 'Change', submit: (values) => setPassword('PATCH', name, values),
      body: [passwordFields(), html`<p class="muted">Open connections stay until they log in again. Brokers that log in as this user need the new password in their sasl.jaas.config.</p>`, own],
    }, 'quiet'),
    ask('Delete', {
      title: own ? `Delete your own user ${name}?` : `Delete user ${name}?`, confirm: 'Delete', danger: true,
      async submit(values) {
        if (own) checkTyped(values, name);
        await request('DELETE', withParams('/users', { name }));
      },
      body: [html`<p>Clients and brokers are then disconnected, and can no longer log in as ${name}. The user’s ACLs and quotas stay.</p>`, own && lockOut()],
    }, 'quiet'),
  ];
}

function Users() {
  /** @type {import('../lib/api.js').Resource<{users: Api.User[]}>} */
  const resource = useApi('/users');
  /** @type {import('../lib/widgets.js').Column<Api.User>[]} */
  const columns = [
    ['User', (u) => access.permissions?.authorizer ? link(withParams('/security/acls', { search: `User:${u.name}` }), u.name) : u.name, 'name', (u) => u.name],
    ['Mechanisms', (u) => u.mechanisms.map((m) => badge(m)), 'minor'],
  ];
  if (may('Alter')) columns.push(['Change', userButtons, 'num']);
  const search = param('search').trim().toLowerCase();
  return html`<section class="card"><div class="toolbar">${searchField('Search users')}${may('Alter') && html`<div class="last">${createButton()}</div>`}</div>
    ${loaded(resource, ({ users }) => table('Users', users.filter((u) => u.name.toLowerCase().includes(search)), columns, {
    key: (u) => u.name, paged: true, none: search ? 'No user matches.' : 'No SCRAM users. Logins by PLAIN, OAuth, Kerberos or certificate are configured on the brokers.',
  }))}</section>`;
}

/** @param {{tab: string}} props */
export const Security = ({ tab }) => html`${heading('Security', [])}${tabs((rest) => `/security${rest}`, tab, [
  ['', 'Users', () => h(Users, {}), may('Describe')], ['acls', 'ACLs', () => h(ACLs, {}), may('Describe')],
  ['why', 'Why is this denied?', () => h(Decision, {}), may('Describe')], ['quotas', 'Quotas', () => h(Quotas, {}), may('DescribeConfigs')],
])}`;
