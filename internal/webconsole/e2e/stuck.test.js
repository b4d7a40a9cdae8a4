// A node reports a stuck group only after a minute, so these tests add that verdict to its real answers. The Go tests cover the verdict.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { afterEach, before, test } from 'node:test';
import { apiOf, audit, base64, binary, confirm, dialog, fill, page, press, rows, run, see, start } from './harness.js';

const client = { clientId: 'billing-1', host: '10.0.0.7' };
const unread = { logStartOffset: 0, lastStableOffset: 3, logEndOffset: 3, records: 3, exact: true, seconds: 1800, waitSeconds: 1800 };
let node;

const open = (path) => page.goto(node.url + path);
const api = (...args) => apiOf(node.url, ...args);
const quire = (...args) => execFileSync(binary, args, { stdio: 'pipe', env: { QUIRE_BOOTSTRAP_SERVER: node.address } });
const committed = async (group) => (await api('GET', `/groups/${group}`)).offsets.map((o) => [o.partition, o.committed]);
const skipButtons = () => page.getByRole('button', { name: 'Skip this record' });

before(async () => {
  node = await start('dev', '--override', 'schema.registry.listener=');
  await api('POST', '/topics', { name: 'orders', partitions: 2 });
  for (const partition of [0, 1]) {
    const path = `/topics/orders/partitions/${partition}/records`;
    for (const value of ['poison', 'b', 'c']) await api('POST', path, { value: base64(value) });
  }
});

afterEach(() => page.unrouteAll({ behavior: 'wait' }));

/** Changes the node's answers for a path. */
const amend = (path, change) => page.route(`**/api/v1${path}`, async (route) => route.fulfill({ json: change(await api('GET', path)) }));

/** Makes a group stuck on orders-0, with the verdict for its committed offset there. */
const stuckOn = (group, verdictAt) => amend(`/groups/${group}`, (g) => {
  const at = g.offsets.find((o) => o.partition === 0)?.committed ?? -1;
  const verdict = verdictAt(at);
  const stuck = verdict ? [{ topic: 'orders', partition: 0, committed: at, seconds: 1800, client, unread, ...verdict }] : [];
  return { ...g, stuck, stuckPartitions: stuck.length };
});

test('a partition that is stuck before its first commit is in the table, with its record and Skip', async () => {
  const consumer = run('kafka-console-consumer', '--bootstrap-server', node.address, '--topic', 'orders', '--group', 'billing',
    '--command-property', 'enable.auto.commit=false', '--command-property', 'heartbeat.interval.ms=200');
  await stuckOn('billing', (at) => at < 0 && { cause: 'retries', offset: 0 });
  await open('/groups/billing');
  await see('The group has committed no offset for 2 assigned partitions');
  await see('Stuck on 1 partition');
  await see('Fetches the record again and again.', rows('Stuck partitions').filter({ hasText: 'billing-1' }));
  await see('none', rows('Lag by partition').filter({ hasText: 'orders-0' }));
  await audit('stuck');

  await rows('Stuck partitions').getByRole('link', { name: 'Offset 0' }).click();
  await see('poison', dialog());
  await page.goBack();
  await press('Skip this record');
  await see('All its members pause for a rebalance', dialog());
  await confirm('Skip');
  assert.deepEqual(await committed('billing'), [[0, 1]]);
  await consumer.stop();
});

test('after a skip, a consumer that has paused the partition is told to resume it', async () => {
  quire('group', 'reset', '--group', 'shipping', '--topic', 'orders', '--to-offset', '0', '--yes');
  let judged = false;
  await stuckOn('shipping', (at) => at === 0 ? { cause: 'stopped', offset: 0 } : judged && { cause: 'paused', offset: at });
  await open('/groups/shipping');
  await see('Got the record, and has stopped fetching.');
  quire('group', 'reset', 'shipping', '--topic', 'orders:1', '--to-offset', '2', '--yes');
  await press('Skip this record');
  await confirm('Skip');
  await see('Skipped offset 0 of orders-0. If your application has paused the partition, resume it or restart the consumer.');
  assert.deepEqual(await committed('shipping'), [[0, 1], [1, 2]]);

  judged = true;
  await page.reload();
  await see('resume it or restart the consumer', rows('Stuck partitions'));
  assert.equal(await skipButtons().count(), 0);
});

test('the Overview has a finding for each stuck group', async () => {
  const groups = ['billing', 'shipping', 'audit', 'search'];
  const findings = groups.map((group) => ({
    problem: false, subject: 'group', kind: 'group_stuck', group, topic: 'orders', partition: 0, clients: [client],
    text: `group "${group}" has not advanced on orders-0 for 18m: client "billing-1" at 10.0.0.7 fetches offset 0 again and again`,
    fix: `repair the consumer, or skip the record with \`quire group reset ${group} --topic orders:0 --to-offset 1\``,
  }));
  await amend('/applications', (troubles) => ({ ...troubles, findings }));
  await open('/');
  await see('A group is stuck');
  for (const group of groups) await see(`quire group reset ${group} --topic orders:0 --to-offset 1`);
  await page.locator('a[href$="/groups/search"]').first().waitFor();
});

test('dead letters are counted until they are sent back, and the back-off can be set', async () => {
  quire('kafka-features', '--bootstrap-server', node.address, 'upgrade', '--feature', 'share.version=2');
  await api('POST', '/topics', { name: 'jobs', partitions: 1 });
  await api('POST', '/topics', { name: 'dlq.jobs', partitions: 1, configs: { 'errors.deadletterqueue.group.enable': 'true' } });
  quire('group', 'config', 'workers', 'errors.deadletterqueue.topic.name=dlq.jobs', 'share.auto.offset.reset=earliest',
    'share.delivery.count.limit=2');
  for (const value of ['a', 'b']) await api('POST', '/topics/jobs/partitions/0/records', { value: base64(value) });
  quire('kafka-console-share-consumer', '--bootstrap-server', node.address, '--topic', 'jobs', '--group', 'workers',
    '--release', '--max-messages', '4');

  await open('/');
  await see('has 2 dead letters waiting in dlq.jobs');
  await open('/groups/workers');
  const figure = (name) => page.locator('dl > div').filter({ hasText: name }).locator('dd');
  await see(/^2waiting in dlq\.jobs$/);
  await see('None', figure('Back-off'));
  await audit('share-group');

  await press('Set back-off');
  await fill('First wait', 'soon');
  await press('Save', dialog());
  await dialog().getByRole('alert').waitFor();
  await fill('First wait', '10s');
  await fill('Longest wait', '1m');
  await confirm('Save');
  await see('10s, doubling up to 1m');
  assert.match(quire('group', 'config', 'workers').toString(), /share\.delivery\.backoff\.ms +10000/);

  await press('Send dead letters back');
  await see('This sends 2 records from dlq.jobs back to jobs');
  await press('Send back');
  await press('Done');
  await see(/^0waiting in dlq\.jobs$/);
  await open('/');
  await see('Nothing needs attention');
  assert.equal(await page.getByText('quire group redrive').count(), 0);
});
