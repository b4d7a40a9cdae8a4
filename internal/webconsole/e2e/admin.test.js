import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { apiOf, audit, base64, binary, choose, confirm, dialog, expectGuardsOf, fill, follow, page, press, rows, see, start } from './harness.js';
import { reserveAddress } from './ports.js';

expectGuardsOf('reassignment');

const directory = mkdtempSync(join(tmpdir(), 'quire-console-'));
const nodes = [];
let cluster, controller;

async function serve(name, settings, ...args) {
  const all = [`log.dirs=${join(directory, name)}`, 'admin.listener=', 'console.listener=127.0.0.1:0', 'disk.reserve.bytes=0', ...settings];
  const node = await start('serve', ...args, ...all.flatMap((setting) => ['--override', setting]));
  nodes.push(node);
  return node;
}

const addBroker = (id) => serve(id, [`node.id=${id}`, 'process.roles=broker', 'listeners=PLAINTEXT://127.0.0.1:0'], '--join', controller);

// The voters of quire dev cannot be decommissioned, so brokers join a node.
before(async () => {
  controller = await reserveAddress();
  cluster = await serve('1', [`listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://${controller}`, `controller.quorum.voters=1@${controller}`]);
  await addBroker('2');
});

after(async () => {
  for (const node of nodes.reverse()) await node.stop('SIGKILL');
  rmSync(directory, { recursive: true });
});

const open = (path) => page.goto(cluster.url + path);
const api = (...args) => apiOf(cluster.url, ...args);
const names = (role, within = page.getByRole('main')) => within.getByRole(role).allInnerTexts();

test('a config shows what it would delete, and records are deleted and erased', async () => {
  await api('POST', '/topics', { name: 'people', partitions: 2, replicationFactor: 2, configs: { 'cleanup.policy': 'compact,delete' } });
  for (const key of ['old', 'ann', 'bob', 'ann']) await api('POST', '/topics/people/partitions/0/records', { key: base64(key), value: base64('x') });
  await open('/topics/people/configs?search=retention.ms');
  await press('Edit', rows('Configs').filter({ hasText: /^retention\.ms/ }));
  await fill('Value', '3 days');
  await see('is not a duration', dialog());
  assert.ok(await dialog().getByRole('button', { name: 'Save' }).isDisabled());
  await fill('Value', '7');
  await see('which is 7ms');
  await see('older than 7ms: up to 4 records');
  await audit('config-preview');
  await press('Cancel');

  await follow('Delete data');
  await choose('Delete', 'Before an offset');
  await fill('Offset', '999');
  await press('Preview');
  await see('Offset 999 is beyond the end');
  assert.ok(await dialog().getByRole('button', { name: 'Delete' }).isDisabled());
  await press('Cancel');
  await choose('Partition', '0');
  await fill('Offset', '1');
  await press('Preview');
  await see('This deletes up to 1 record of people');
  await audit('delete-records');
  await fill('Type the topic’s name to confirm', 'people');
  await confirm('Delete');

  await fill('Key', 'nobody');
  await press('Count its records');
  await see('check the key and its format');
  await open('/topics/people?record=0:1');
  await follow('Erase this key');
  await page.waitForFunction(() => document.querySelector('input[name=key]')?.value === '61 6e 6e');
  await press('Count its records');
  await see('2 records have this key');
  await press('Erase');
  await page.getByLabel('Then write a tombstone').check();
  await fill('Type the topic’s name to confirm', 'people');
  await audit('erase');
  await confirm('Erase');
  await see('No copy is left');
  await audit('erased');
  const { records } = await api('GET', '/topics/people/records?from=oldest');
  assert.deepEqual(records.map((r) => [r.offset, atob(r.key), r.value]), [[2, 'bob', base64('x')], [4, 'ann', null]]);
});

test('a change of replication is planned, followed and cancelled', async () => {
  await api('POST', '/topics', { name: 'large', partitions: 1, replicationFactor: 1 });
  for (let i = 0; i < 4; i++) await api('POST', '/topics/large/partitions/0/records', { value: base64('x'.repeat(900_000)) });
  await open('/topics/large/partitions');
  await press('Actions');
  await press('Change replication');
  await fill('Replication factor (now 1)', '2');
  await fill('Throttle per broker and second', '1KiB');
  await see('at 1.0 KiB/s per broker');
  await confirm('Change');
  await follow('Follow or cancel it.');
  await see('large-0', rows('Running moves'));
  await audit('brokers');
  await press('Cancel');
  await confirm('Stop the work');
  await see('of topic large has ended');
  await rows('Running moves').waitFor({ state: 'detached' });
  assert.equal((await api('GET', '/topics/large')).replicationFactor, 1);
  await api('DELETE', '/topics/large');
});

test('a table is sorted by the keyboard', async () => {
  await open('/brokers');
  const header = page.getByRole('columnheader', { name: 'Broker', exact: true });
  for (const [order, first] of [['ascending', 'Broker 1'], ['descending', 'Broker 2']]) {
    await header.getByRole('button').press('Enter');
    await see(first, rows('Brokers').first());
    assert.equal(await header.getAttribute('aria-sort'), order);
  }
});

test('a new broker gets replicas by a rebalance, and is maintained and decommissioned', { timeout: 180_000 }, async () => {
  await api('POST', '/topics', { name: 'spread', partitions: 6, replicationFactor: 2 });
  await addBroker('3');
  await open('/brokers');
  await press('Rebalance');
  await see(/Move \d+ partitions? between brokers/);
  await audit('rebalance');
  await confirm('Start');
  const rebalanced = ({ brokers, operations }) => brokers[2].now.replicas > 0 && operations.length === 0;
  while (!rebalanced(await api('GET', '/operations'))) await setTimeout(100);

  await follow('Broker 3');
  await press('Start maintenance');
  await see('keep leadership away from node 3');
  await confirm('Start');
  await see('Broker 3 can stop now');
  await audit('maintenance');
  await press('End maintenance');
  await confirm('End');
  await follow('Configs');
  await fill('Search configs', 'node.id');
  await see('server.properties', rows('Configs').first());
  await audit('broker-configs');

  await press('Decommission');
  await see('Unregister broker 3');
  await dialog().getByText(/^\d+ moves$/).click();
  await audit('decommission');
  await fill('Type the broker’s id to confirm', '3');
  await confirm('Decommission');
  await rows('Brokers').first().waitFor();
  await rows('Brokers').nth(2).waitFor({ state: 'detached' });
});

test('a partition without a leader shows whom its election waits for', async () => {
  const [first, last] = [await addBroker('4'), await addBroker('5')];
  const assignment = ['--replica-assignment', '5:4', '--config', 'min.insync.replicas=1'];
  execFileSync(binary, ['kafka-topics', '--bootstrap-server', cluster.address, '--create', '--topic', 'waiting', ...assignment]);
  await first.stop();
  await last.stop();
  await addBroker('4');
  await open('/topics/waiting');
  await see('The election waits for broker 5, without a time limit.');
  await see('quire cluster elect waiting-0');
  await audit('election');
  await open('/topics/waiting/partitions/0');
  await see('Electing now would make broker 4 the leader');
});

test('users, ACLs and quotas are managed, and a consumer is offered only what it may do', async () => {
  cluster = await serve('secure', [
    'listeners=SASL_PLAINTEXT://127.0.0.1:0', 'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_root="secret";',
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer', 'super.users=User:root',
  ]);
  async function signIn(user, password) {
    await fill('User', user);
    await fill('Password', password);
    await press('Sign in');
  }
  await open('/topics');
  await signIn('root', 'secret');
  await press('Create topic');
  await fill('Name', 'orders');
  await confirm('Create');

  await follow('Security');
  await press('Create user');
  for (const [label, text] of [['Name', 'billing'], ['Password', 'one'], ['Password again', 'one']]) await fill(label, text);
  await confirm('Create');
  await see('SCRAM-SHA-512', rows('Users'));
  await audit('users');

  await follow('ACLs');
  await press('Add ACLs');
  for (const [label, text] of [['User', 'billing'], ['Topic', 'orders'], ['Group', 'billing']]) await fill(label, text);
  await confirm('Add');
  await press('Add ACLs');
  await choose('Rule', 'Deny operations');
  for (const [label, text] of [['User', 'billing'], ['Topic', 'ord']]) await fill(label, text);
  for (const label of ['The names are prefixes', 'Read']) await page.getByLabel(label, { exact: true }).check();
  await audit('add-acls');
  await confirm('Add');
  await rows('ACLs').nth(2).waitFor();
  await see('Describe, Read', rows('ACLs').filter({ hasText: 'topic orders' }));
  assert.equal(await rows('ACLs').count(), 3);
  await audit('acls');

  await follow('Why is this denied?');
  await fill('User', 'billing');
  await fill('Name', 'orders');
  await press('Explain');
  await see(/^Denied: .*ord/i, page.getByRole('status').locator('..'));
  await audit('why');
  await follow('ACLs');
  await press('Delete', rows('ACLs').filter({ hasText: 'deny' }));
  await confirm('Delete');
  await press('Delete', rows('ACLs').filter({ hasText: 'topic orders' }));
  await page.getByLabel('Read', { exact: true }).uncheck();
  await audit('delete-acls');
  await confirm('Delete');
  await see(/^allowRead$/, rows('ACLs').filter({ hasText: 'topic orders' }));

  await follow('Quotas');
  await press('Add quota');
  await fill('Fetch', '10');
  await see('All users: 10 B/s for consuming');
  await see('This limits everybody');
  await audit('default-quota');
  await fill('User', 'billing');
  await fill('Fetch', '10MiB');
  await see('User billing: 10.0 MiB/s for consuming');
  await audit('add-quota');
  await confirm('Save');
  await see('10.0 MiB/s', rows('Quotas'));
  await audit('quotas');
  await press('Delete');
  await confirm('Delete');
  await see('No quotas');

  await follow('Users');
  await press('Create user');
  for (const [label, text] of [['Name', 'root'], ['Password', 'secret'], ['Password again', 'secret']]) await fill(label, text);
  await confirm('Create');
  await press('Delete', rows('Users').filter({ hasText: 'root' }));
  await see('You are signed in as this user');
  await fill('Type the user’s name to confirm', 'billing');
  await press('Delete', dialog());
  await see('does not match');
  await press('Cancel');

  await press('Sign out');
  await see('Use your Kafka user');
  await open('/');
  await signIn('billing', 'one');
  await see('orders', rows('Topics'));
  assert.equal(await page.getByRole('button', { name: 'Create topic' }).count(), 0);
  assert.deepEqual(await names('link', page.getByRole('navigation', { name: 'Sections' })), ['Topics', 'Groups', 'Schemas']);
  await follow('orders');
  await see('No records found');
  assert.deepEqual(await names('link', page.getByRole('navigation', { name: 'Views' })), ['Records', 'Partitions', 'Groups']);
  assert.deepEqual(await names('button'), ['Search', 'Filters', 'Follow']);
});
