import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { before, test } from 'node:test';
import { apiOf, audit, binary, dialog, follow, page, rows, run, see, start } from './harness.js';

let source, target;

const quire = (node, input, ...args) => execFileSync(binary, [...args, '--bootstrap-server', node.address], { input, stdio: 'pipe' });
const row = (topic) => rows('Topics').filter({ hasText: topic });
const produceTab = () => page.getByRole('link', { name: 'Produce', exact: true });
const idOf = async (node) => (await apiOf(node.url, 'GET', '/cluster')).id;

async function openTopics(node) {
  await page.goto(node.url);
  await follow('Topics');
}

before(async () => {
  source = await start('dev', '--port', '0', '--topic', 'orders:1', '--topic', 'payments:1');
  target = await start('dev', '--port', '0');
  quire(source, 'first order\n', 'produce', 'orders');
  run('mirror', 'run', '--from', source.address, '--bootstrap-server', target.address).child.stdout.resume();
});

test('a copy names its source, and offers no writes', async () => {
  await openTopics(target);
  await see('mirrored', row('orders'));
  const state = await apiOf(target.url, 'GET', '/topics/__quire_mirror');
  assert.deepEqual([state.mirror, state.internal], [undefined, true]);
  await apiOf(target.url, 'GET', '/topics/orders/partitions/0/records/0');
  await follow('orders');
  await see(`read-only copy from cluster ${await idOf(source)}`);
  assert.equal(await produceTab().count(), 0);
  await page.goto(`${page.url()}?record=0:0`);
  await see('first order', dialog());
  assert.equal(await dialog().getByText(/Send again|Edit and send/).count(), 0);
});

test('a stopped copy shows its finding', async () => {
  await apiOf(target.url, 'GET', '/topics/payments');
  await apiOf(source.url, 'DELETE', '/topics/payments');
  quire(source, '', 'topic', 'create', 'payments');
  await openTopics(target);
  await see('mirror stopped', row('payments'));
  await audit('mirrored-topics');
  await follow('Overview');
  await follow('The mirror of a topic has stopped');
  await see('The mirror has stopped:');
  await audit('mirrored-topic');
});

test('a promoted topic is ordinary, and its source is read-only', async () => {
  quire(target, '', 'mirror', 'promote', 'orders', '--from', source.address, '--yes');
  await openTopics(target);
  await follow('orders');
  await produceTab().waitFor();
  assert.equal(await page.getByText('read-only').count(), 0);
  await openTopics(source);
  await see('moved', row('orders'));
  await follow('orders');
  await see(`has moved to cluster ${await idOf(target)}`);
  assert.equal(await produceTab().count(), 0);
});
