// http.listener as web pages use it, with fetch and EventSource.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { apiOf, page, start } from './harness.js';
import { reserveAddress } from './ports.js';

const directory = mkdtempSync(join(tmpdir(), 'quire-http-'));
const site = createServer((_, response) => response.end('<!doctype html><title>Shop</title>')).listen(0, '127.0.0.1');
await once(site, 'listening');
after(() => {
  site.close();
  rmSync(directory, { recursive: true });
});

test('an allowed page writes, and follows a topic across a restart', { timeout: 120_000 }, async () => {
  const origin = `http://127.0.0.1:${site.address().port}`;
  const address = await reserveAddress();
  const settings = {
    'log.dirs': directory, listeners: 'PLAINTEXT://127.0.0.1:0', 'admin.listener': '', 'console.listener': '127.0.0.1:0',
    'http.listener': address, 'http.allowed.origins': origin,
  };
  const serve = () => start('serve', ...Object.entries(settings).map(([key, value]) => `--override=${key}=${value}`));
  const node = await serve();
  await apiOf(node.url, 'POST', '/topics', { name: 'orders', partitions: 3 });

  const url = `http://${address}/topics/orders`;
  const post = async (value) => assert.equal(await page.evaluate(([to, body]) => fetch(`${to}?key=${body}`, {
    method: 'POST', body, headers: { 'Content-Type': 'application/json' },
  }).then((response) => response.status), [url, value]), 200);
  const received = (count) => page.waitForFunction((n) => window.values.length >= n, count);
  await page.goto(origin);
  await post('1');
  await page.evaluate((from) => {
    window.values = [];
    new EventSource(from).onmessage = (event) => window.values.push(JSON.parse(event.data).value);
  }, url);
  await post('2');
  await received(2);
  await node.stop();
  await serve();
  await post('3');
  await received(3);
  assert.deepEqual(await page.evaluate(() => window.values.toSorted()), ['1', '2', '3']);
});
