import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { audit, fill, page, press, see, start } from './harness.js';
import { reserveAddress } from './ports.js';
import { client, newKey, TestProvider } from './provider.js';

const directory = mkdtempSync(join(tmpdir(), 'quire-console-'));
const auditLog = join(directory, 'audit.log');
let provider, first, second;

function serve(id, settings, ...args) {
  const all = [
    `node.id=${id}`, `log.dirs=${join(directory, id)}`, 'admin.listener=', 'console.listener=127.0.0.1:0', 'disk.reserve.bytes=0',
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer', 'super.users=User:ANONYMOUS;User:ann@example.com',
    `console.oidc.issuer.url=${provider.url}`, 'console.oidc.user.claim=email', 'sasl.oauthbearer.clock.skew.seconds=0',
    `console.oidc.client.id=${client.client_id}`, `console.oidc.client.secret=${client.client_secret}`, ...settings,
  ];
  return start('serve', ...args, ...all.flatMap((setting) => ['--override', setting]));
}

// The nodes start while the provider is down. Only the address of the first is registered there.
before(async () => {
  const controller = await reserveAddress();
  provider = new TestProvider(await reserveAddress(), []);
  first = await serve('1', [
    `listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://${controller}`, `controller.quorum.voters=1@${controller}`, `audit.log.file=${auditLog}`,
  ]);
  second = await serve('2', ['process.roles=broker', 'listeners=PLAINTEXT://127.0.0.1:0'], '--join', controller);
  provider.redirects.push(`${first.url}/signed-in`);
  await provider.start();
});

after(async () => {
  await Promise.all([first?.stop('SIGKILL'), second?.stop('SIGKILL'), provider.stop()]);
  rmSync(directory, { recursive: true });
});

async function begin(url = first.url) {
  await page.context().clearCookies();
  await page.goto(url);
  await press('Use single sign-on');
}

async function signIn(name, url) {
  await begin(url);
  await fill('Name', name);
  await press('Continue');
}

const cookies = async () => (await page.context().cookies()).map(({ name, value }) => `${name}=${value}`).join('; ');
const status = async (node, cookie) => (await fetch(`${node.url}/api/v1/acls`, { headers: { cookie } })).status;
const statuses = (cookie) => Promise.all([first, second].map((node) => status(node, cookie)));

test('a session works at every node, until a logout at any of them', async () => {
  await page.goto(first.url);
  await see('Use single sign-on');
  await audit('single-sign-on');
  await signIn('ann', `${first.url}/topics?search=a`);
  await page.waitForURL(`${first.url}/topics?search=a`);
  await see('Node 1 · ann@example.com');
  await page.goto(`${second.url}/topics`);
  await see('Node 2 · ann@example.com');
  const copy = await cookies();
  assert.deepEqual(await statuses(copy), [200, 200]);
  assert.ok((await page.context().cookies()).every(({ httpOnly }) => httpOnly));
  await press('Sign out');
  await see('Use single sign-on');
  assert.deepEqual(await statuses(copy), [401, 401]);
});

test('a wrong state, return address or user is refused', async () => {
  await begin();
  await see('Continue');
  await page.goto(`${first.url}/signed-in?code=c&state=other`);
  await see('did not begin this login');
  await audit('single-sign-on-refused');
  await begin(second.url);
  await see('invalid_redirect_uri');
  await signIn('stranger');
  await see('access_denied');
});

test('a wrong token is refused', async (t) => {
  t.after(() => { provider.fault = undefined; });
  for (const [fault, reason] of [
    [{ claims: { nonce: 'other' } }, 'nonce is not that of this login'],
    [{ claims: { aud: 'other' } }, 'is not in console.oidc.client.id'],
    [{ key: newKey() }, 'signature is wrong'],
  ]) {
    provider.fault = fault;
    await signIn('ann');
    await see(reason);
    assert.equal(await status(first, await cookies()), 401);
  }
});

test('a provider that is down ends no session, and may return with new keys', async () => {
  await signIn('ann');
  await see('ann@example.com');
  await provider.stop();
  assert.deepEqual(await statuses(await cookies()), [200, 200]);
  await begin();
  await see('cannot use the identity provider');
  await provider.start();
  await signIn('ann');
  await see('ann@example.com');
});

test('ACLs and the audit log apply, and no token reaches the browser or a log', { timeout: 180_000 }, async (t) => {
  const responses = [];
  await page.route('**/session/oidc', async (route) => {
    const response = await route.fetch();
    responses.push(await response.text());
    await route.fulfill({ response });
  });
  await signIn('bob');
  await see('bob@example.com');
  assert.deepEqual(await statuses(await cookies()), [403, 403]);
  const audited = () => readFileSync(auditLog, 'utf8');
  while (!/denied.*User:bob@example.com/.test(audited())) await setTimeout(50, null, { signal: t.signal });
  assert.match(audited(), /login.*OIDC.*bob@example.com/);
  assert.match(audited(), /login-failed.*nonce/);
  const exposed = [...responses, await cookies(), audited(), first.log(), second.log()].join();
  assert.deepEqual([client.client_secret, ...provider.tokens].filter((secret) => exposed.includes(secret)), []);
});
