import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { apiOf, audit, binary, page, rows, run, see, start } from './harness.js';

test("an application's trouble is shown beside a healthy cluster, whose nodes have their versions", async () => {
  const node = await start('dev', '--override', 'schema.registry.listener=');
  await apiOf(node.url, 'POST', '/topics', { name: 'orders', partitions: 1 });
  execFileSync(binary, ['quota', 'set', '--client-id', '<b>shop', '--produce', '1KiB', '--bootstrap-server', node.address], { stdio: 'pipe' });
  const producer = run('kafka-producer-perf-test', '--topic', 'orders', '--num-records', '10', '--record-size', '500000', '--throughput', '-1',
    '--producer-props', `bootstrap.servers=${node.address}`, 'client.id=<b>shop');
  const troubles = page.getByRole('list', { name: 'Troubles of applications' });
  for (const [name, path] of [['clients', '/clients'], ['overview', '/']]) {
    await page.goto(node.url + path);
    await see('A quota holds an application back', troubles);
    await see('client "<b>shop" at 127.0.0.1', troubles);
    await audit(`troubles-${name}`);
  }
  await see('The cluster is healthy.');
  await see('The cluster itself needs no attention.');
  assert.match(await rows('Brokers').first().innerText(), /v\d+\.\d+\.\d+/);
  await producer.stop('SIGKILL');
});
