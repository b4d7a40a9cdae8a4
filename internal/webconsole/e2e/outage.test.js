// What the console says while nodes are down. The tests build on each other.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { apiOf, audit, base64, binary, expectGuardsOf, follow, newPage, page, press, rows, see, start } from './harness.js';
import { reserveAddress } from './ports.js';

expectGuardsOf('kill');

const directory = mkdtempSync(join(tmpdir(), 'quire-outage-'));
const nodes = new Map();
let voters, firstConsole;

/** Nodes 1 to 3 are voters. */
async function serve(id) {
  const file = join(directory, `${id}.properties`);
  const controller = voters[id - 1];
  writeFileSync(file, [
    `node.id=${id}`, `log.dirs=${join(directory, String(id))}`, `process.roles=${controller ? 'broker,controller' : 'broker'}`,
    `listeners=PLAINTEXT://127.0.0.1:0${controller ? `,CONTROLLER://${controller}` : ''}`, 'controller.listener.names=CONTROLLER',
    `controller.quorum.voters=${voters.map((address, i) => `${i + 1}@${address}`)}`, 'min.insync.replicas=2',
    'admin.listener=', `console.listener=${id === 1 ? firstConsole : '127.0.0.1:0'}`, 'replica.fetch.max.bytes=20000',
    'disk.reserve.bytes=0', 'disk.watermark.bytes=0', // another program that fills the disk must not raise a warning
  ].join('\n'));
  execFileSync(binary, ['kafka-storage', 'format', '--ignore-formatted', '-t', 'AAAAAAAAAAAAAAAAAAAAAg', '-c', file]);
  nodes.set(id, await start('serve', file));
}

const open = (path) => page.goto(nodes.get(1).url + path);
const api = (...args) => apiOf(nodes.get(1).url, ...args);
const kill = (id) => nodes.get(id).stop('SIGKILL');
const headline = (tone) => page.locator(`.headline.${tone}`);
const assertNoDialError = async () => assert.doesNotMatch(await page.getByRole('main').innerText(), /dial tcp|connection refused/);

before(async () => {
  voters = await Promise.all([1, 2, 3].map(reserveAddress));
  firstConsole = await reserveAddress();
  await Promise.all([1, 2, 3].map(serve));
  await api('POST', '/topics', { name: 'orders', partitions: 12, replicationFactor: 3 });
  const input = Array.from({ length: 6000 }, (_, i) => `${i}:${'x'.repeat(1000)}\n`).join('');
  execFileSync(binary, ['produce', 'orders', '-K', ':', '--bootstrap-server', nodes.get(1).address], { input, stdio: 'pipe' });
});

after(async () => {
  await Promise.all([...nodes.keys()].map(kill));
  rmSync(directory, { recursive: true });
});

test('a healthy cluster has a green headline', async () => {
  await open('/');
  await see('The cluster is healthy.', headline('ok'));
  await see('The cluster survives 1 failure.', headline('ok'));
});

test('open pages recover from the restart of their node, without a reload', async () => {
  const [url, address] = [nodes.get(1).url, nodes.get(1).address];
  execFileSync(binary, ['consume', 'orders', '--group', 'billing', '--from', 'earliest', '--count', '1', '--bootstrap-server', address], { stdio: 'pipe' });
  const { partition } = (await api('GET', '/topics/orders')).partitionList.find((p) => p.leader === 1);
  const views = [
    ['/', 'The cluster is healthy.'], ['/topics', 'in sync'], ['/topics/orders?from=end', 'Live'], ['/topics/orders/produce', 'Produce a record'],
    [`/topics/orders/partitions/${partition}`, 'Segment files'], ['/groups/billing', /^orders-\d+$/], ['/brokers/1/configs', 'server.properties'],
    ['/topics/orders', 'Newest 50'],
  ];
  const tabs = await Promise.all(views.map(async ([path, text]) => {
    const tab = await newPage();
    await tab.goto(url + path);
    await see(text, tab);
    return tab;
  }));
  const [tail, form, list] = [tabs[2], tabs[3], tabs.at(-1)];
  await form.getByLabel('Value', { exact: true }).fill('typed before the restart');

  await nodes.get(1).stop();
  await Promise.all(tabs.map((tab) => see('This node does not answer', tab)));
  await rows('Records', list).getByRole('link').first().click(); // a view that loads only once
  await see('Not loaded, because', list);
  await serve(1);

  await api('POST', `/topics/orders/partitions/${partition}/records`, { value: base64('after the restart') });
  await see('after the restart', tail);
  await see('Batch size', list);
  for (const [i, [, text]] of views.entries()) {
    await see(text, tabs[i]);
    await tabs[i].waitForFunction(() => !document.querySelector('main.stale, [role=alert]'));
  }
  await press('Produce', form);
  await see('typed before the restart', tail);
  await Promise.all(tabs.map((tab) => tab.close()));
});

test('a rebalance whose target has died is paused', async () => {
  await serve(4);
  await api('POST', '/operations/rebalance?throttle=10KiB');
  await open('/brokers');
  await rows('Running moves').first().waitFor();
  await kill(4);
  await see(/Paused with \d+ partitions left to move: [\d.]+ MiB\./);
  await see('Broker 4 is down or does not answer');
  await assertNoDialError();
  await audit('outage-rebalance');
  await api('DELETE', '/operations/rebalance');
});

test('a dead broker is the headline', async () => {
  await kill(3);
  await open('/');
  await see('Brokers 3 and 4 are down.', headline('bad'));
  await see('down', rows('Controller quorum').nth(2));
  await page.locator('.findings code', { hasText: /^quire cluster decommission 3$/ }).waitFor();
  await assertNoDialError();
  await audit('outage-broker');
});

test('without a quorum, nothing is green or zero', async () => {
  // The page polls two routes. The answer with the quorum and its observer, broker 4, may be the older one.
  let release;
  const released = new Promise((resolve) => { release = resolve; });
  await page.route('**/api/v1/cluster', (route) => released.then(() => route.continue()));
  await kill(2);
  await see('The cluster has no active controller.', headline('bad'));
  await see('down', rows('Controller quorum').nth(1));
  assert.equal(await rows('Controller quorum').count(), 3);
  release();
  await page.unrouteAll({ behavior: 'wait' });
  await assertNoDialError();
  await see('The controller quorum is lost');
  await see('down', rows('Brokers').nth(1));
  assert.doesNotMatch(await page.getByRole('main').innerText(), /degraded|unreachable|fenced|\[2 3\]/);
  await see('Quorum is lost', rows('Recent events').first());
  await see(/Broker (is down|failed)/, rows('Recent events').filter({ hasText: 'broker 2' }));
  await audit('outage-quorum');

  await open('/topics');
  await see(/\d+ offline/, rows('Topics').first());
  assert.doesNotMatch(await rows('Topics').first().innerText(), /in sync|\b0 B/);
  await assertNoDialError();
  await audit('outage-topics');

  await open('/topics/orders');
  await page.getByRole('search').waitFor();
  await see('Incomplete:');
  await audit('outage-topic');
  assert.equal(await page.getByText('Incomplete:').count(), 1);
});

test('the page of a dead node has one banner, which leads to the other consoles', async () => {
  await Promise.all([2, 3].map(serve));
  await open('/');
  await see('3 of 4');
  await page.route('**/api/v1/timeline*', (route) => route.abort()); // the node dies before this card has loaded
  await page.reload();
  await see('3 of 4');
  await kill(1);
  await see('Try the console of');
  assert.equal(await page.getByText('does not answer. It may have stopped').count(), 1);
  await see('Not loaded, because');
  await page.locator('main.stale').waitFor();
  await audit('outage-own-node');
  await follow('node 2');
  await see('Node 2', page.locator('.account'));
});
