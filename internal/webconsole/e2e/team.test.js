// Three nodes behind a round-robin proxy, with rights by group and short tokens.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { audit, binary, dialog, fill, page, press, run, see, start } from './harness.js';
import { reserveAddress } from './ports.js';
import { client, TestProvider } from './provider.js';

const directory = mkdtempSync(join(tmpdir(), 'quire-console-'));
const timeout = 300_000;
const shortSeconds = 9;
let provider, nodes, url;
let turn = 0;

/** Passes each request to the next node. Like many proxies, it takes the prefix /quire off a path. */
const proxy = createServer((from, to) => {
  const { port } = new URL(nodes[turn++ % nodes.length].url);
  const path = from.url.replace(/^\/quire\//, '/');
  const options = { host: '127.0.0.1', port, method: from.method, path, headers: from.headers, agent: false };
  const passed = request(options, (response) => response.pipe(to.writeHead(response.statusCode, response.headers)));
  from.pipe(passed.on('error', () => to.destroy()));
});

async function quire(...args) {
  const { child } = run(...args, '--bootstrap-server', nodes[0].address);
  assert.deepEqual(await once(child, 'exit'), [0, null]);
}

before(async () => {
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  url = `http://127.0.0.1:${proxy.address().port}`;
  provider = new TestProvider(await reserveAddress(), [`${url}/signed-in`]);
  await provider.start();
  const controller = await reserveAddress();
  const serve = (id, settings, ...args) => start('serve', ...args, ...[
    `node.id=${id}`, `log.dirs=${join(directory, id)}`, 'admin.listener=', 'console.listener=127.0.0.1:0', 'disk.reserve.bytes=0',
    'schema.registry.listener=', 'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users=User:ANONYMOUS', `console.oidc.issuer.url=${provider.url}`,
    `console.oidc.client.id=${client.client_id}`, `console.oidc.client.secret=${client.client_secret}`,
    'console.oidc.user.claim=email', 'console.oidc.user.prefix=sso/', 'console.oidc.allowed.groups=staff',
    'sasl.oauthbearer.groups.claim.name=groups', ...settings,
  ].flatMap((setting) => ['--override', setting]));
  const first = await serve('1', [
    `listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://${controller}`, `controller.quorum.voters=1@${controller}`,
  ]);
  const joinAs = (id) => serve(id, ['process.roles=broker', 'listeners=PLAINTEXT://127.0.0.1:0'], '--join', controller);
  nodes = [first, ...await Promise.all(['2', '3'].map(joinAs))];
  await quire('topic', 'create', 'orders', '--partitions', '3');
  await quire('acl', 'add', 'Group:ops', '--operation', 'All', '--topic', '*');
  await quire('acl', 'add', 'Group:interns', '--deny', '--operation', 'Read,Create', '--topic', '*');
});

after(async () => {
  proxy.close().closeAllConnections();
  await Promise.all([...(nodes ?? []).map((node) => node.stop('SIGKILL')), provider.stop()]);
  rmSync(directory, { recursive: true });
});

async function signIn(name, groups, tokenSeconds = 3600) {
  provider.tokenSeconds = tokenSeconds;
  provider.groups[name] = groups;
  await page.goto('about:blank');
  await page.context().clearCookies();
  await page.goto(`${url}/topics`);
  await press('Use single sign-on');
  await fill('Name', name);
  await press('Continue');
}

/** Asks each node, as the browser's user. */
async function statuses(method, path, body) {
  const cookie = (await page.context().cookies()).map(({ name, value }) => `${name}=${value}`).join('; ');
  const options = { method, body: JSON.stringify(body), headers: { cookie, 'Content-Type': 'application/json' } };
  return (await Promise.all(nodes.map((node) => fetch(`${node.url}/api/v1${path}`, options)))).map(({ status }) => status).join();
}

/** One node leads the partition, and the others relay to it. */
const reading = () => statuses('GET', '/topics/orders/partitions/0');

async function until(t, condition) {
  while (!await condition()) await setTimeout(200, null, { signal: t.signal });
}

test('a member works across token lifetimes, and loses the right with the group', { timeout }, async (t) => {
  await signIn('ann', ['staff', 'ops'], shortSeconds);
  await see('sso/ann@example.com');
  await see('orders');
  await until(t, async () => await reading() === '200,200,200');
  await press('Create topic');
  await fill('Name', 'payments');
  const refreshes = provider.refreshes;
  await until(t, () => provider.refreshes >= refreshes + 4);
  await press('Create', dialog());
  await until(t, async () => await statuses('GET', '/topics/payments') === '200,200,200');

  provider.groups.ann = ['staff'];
  await until(t, async () => await reading() === '403,403,403');
  await page.goto(`${url}/topics/orders`);
  await see('lacks the DESCRIBE permission');
  provider.groups.ann = ['ops'];
  await until(t, async () => await reading() === '401,401,401');
});

test('a denial for one group wins at every node and at the controller', { timeout }, async (t) => {
  await signIn('ian', ['staff', 'ops', 'interns']);
  await see('orders');
  await until(t, async () => await statuses('GET', '/topics/orders') === '200,200,200');
  assert.equal(await reading(), '403,403,403');
  assert.equal(await statuses('POST', '/topics', { name: 'denied' }), '403,403,403');
});

/** Opens a page without a reload, and waits until it has loaded all its parts. */
async function visit(path) {
  await page.evaluate((to) => {
    history.pushState(null, '', to);
    dispatchEvent(new PopStateEvent('popstate'));
    return new Promise(requestAnimationFrame);
  }, path);
  await page.waitForFunction(() => !document.querySelector('[aria-busy=true]'));
}

/**
 * Follows every link that the pages offer, and returns the paths. No page may show an error or ask for what is denied.
 * Only a partition's page finds out by asking, and then leads to its topic.
 */
async function walk() {
  const denied = [];
  const note = (response) => response.status() === 403 && !/partitions\/\d+$/.test(response.url()) && denied.push(response.url());
  page.on('response', note);
  const paths = new Set(['/topics']);
  for (const path of paths) {
    await visit(path);
    assert.deepEqual(await page.getByRole('alert').allInnerTexts(), [], path);
    assert.doesNotMatch(await page.getByRole('main').innerText(), /\black|undefined|NaN/, path);
    for (const href of await page.locator('a[href^="/"]').evaluateAll((all) => all.map((a) => a.getAttribute('href')))) paths.add(href);
  }
  page.off('response', note);
  assert.deepEqual(denied, []);
  return paths;
}

test('users with few rights are led only to pages that work for them', { timeout }, async (t) => {
  await quire('topic', 'create', 'invoices', '--partitions', '1', '--config', 'cleanup.policy=compact');
  execFileSync(binary, ['produce', 'invoices', '-K', ':', '--bootstrap-server', nodes[0].address], { input: 'a:1\na:2\n', stdio: 'pipe' });
  await quire('consume', 'invoices', '--group', 'billing', '--from', 'earliest', '--count', '1');
  await quire('acl', 'add', 'Group:readers', '--consumer', '--topic', 'invoices', '--group', 'billing');
  await quire('acl', 'add', 'Group:writers', '--operation', 'Write', '--topic', 'invoices');
  await quire('acl', 'add', 'Group:watchers', '--operation', 'Describe', '--topic', 'invoices', '--group', 'billing', '--cluster');
  for (const [group, offered] of [['readers', '/groups/billing'], ['writers', '/topics/invoices/produce'], ['watchers', '/security/acls']]) {
    await signIn(group, ['staff', group]);
    await see(`sso/${group}@example.com`);
    await until(t, async () => await statuses('GET', '/topics/invoices') === '200,200,200');
    const paths = await walk();
    assert.ok(paths.has(offered), [...paths].join(' '));
  }
});

test('a link to a page that is not permitted says so', async () => {
  await signIn('guest', ['staff']);
  await see('There is no topic that you may describe');
  for (const path of [
    '/topics/orders', '/topics/orders/partitions/0', '/topics/orders/schema?record=0:0', '/groups/billing', '/clients', '/brokers', '/brokers/1',
    '/security', '/security/quotas',
  ]) {
    await visit(path);
    assert.match(await page.getByRole('main').innerText(), /lacks? the .*permission/, path);
  }
});

test('only the allowed groups may sign in', async () => {
  await signIn('eve', ['ops']);
  await see('is in no group of console.oidc.allowed.groups');
  assert.equal(await reading(), '401,401,401');
});

test('a removed user is signed out, and a new login keeps the open form', async () => {
  await signIn('bob', ['staff', 'ops'], shortSeconds);
  await press('Create topic');
  await fill('Name', 'half-typed');
  provider.removed.add('bob');
  await see('Your session has ended');
  assert.equal(await reading(), '401,401,401');
  await audit('session-ended');
  provider.removed.delete('bob');
  provider.tokenSeconds = 3600;
  await press('Use single sign-on');
  await page.getByText('Your session has ended').waitFor({ state: 'detached' });
  assert.equal(await page.getByLabel('Name', { exact: true }).inputValue(), 'half-typed');
});

test('two logins can be in progress at once', async () => {
  await signIn('ann', ['staff', 'ops']);
  await see('sso/ann@example.com');
  await press('Sign out');
  await see('Use single sign-on');
  const begin = () => page.evaluate(async () => {
    const response = await fetch('/api/v1/session/oidc', { method: 'POST', body: '{}', headers: { 'Content-Type': 'application/json' } });
    return (await response.json()).url;
  });
  for (const login of [await begin(), await begin()]) {
    await page.goto(login, { waitUntil: 'commit' });
    await page.waitForURL(`${url}/topics`);
    await see('sso/ann@example.com');
  }
});

test('the page says that it does not work under a path prefix', async () => {
  await page.route('**/assets/**', (route) => route.abort()); // such a proxy passes on no other path
  await page.goto(`${url}/quire/`);
  await see('does not work under a path prefix');
  await page.unrouteAll();
});
