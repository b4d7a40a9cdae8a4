import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { before, test } from 'node:test';
import { audit, binary, choose, fill, follow, page, press, rows, see, start } from './harness.js';

const markup = '<img src=x id=injected>/?&';
const money = { type: 'record', name: 'Money', fields: [{ name: 'cents', type: 'long' }] };
const order = (...fields) => ({ type: 'record', name: 'Order', doc: markup, fields: [...fields, { name: 'total', type: 'Money' }] });
let node;

const quire = (input, ...args) => execFileSync(binary, [...args, '--bootstrap-server', node.address], { input, stdio: 'pipe' });
const register = (subject, schema, ...flags) => quire(JSON.stringify(schema), 'schema', 'register', subject, '-', ...flags);

before(async () => {
  node = await start('dev', '--port', '0', '--topic', 'orders:1', '--override', 'schema.registry.listener=127.0.0.1:0');
  register(markup, money);
  register('orders-value', order({ name: 'id', type: 'int' }), '--reference', `Money=${markup}:1`);
  register('orders-value', order({ name: 'id', type: 'long' }, { name: 'note', type: 'string', default: '' }), '--reference', `Money=${markup}:1`);
  for (let i = 10; i < 60; i++) register(`shop-${i}-key`, 'string');
  quire('{"id":1,"note":"","total":{"cents":5}}', 'produce', 'orders', '--subject', 'orders-value');
});

test('subjects are paged and searched', async () => {
  await page.goto(node.url);
  await follow('Schemas');
  await see('1–50 of 52');
  await audit('subjects');
  await press('Next');
  await see('shop-59-key');
  await fill('Search subjects', 'ORDERS');
  await rows('Subjects').nth(1).waitFor({ state: 'detached' });
  assert.deepEqual(await rows('Subjects').locator('td').allInnerTexts(), ['orders-value', 'Avro', '2', '3', 'BACKWARD']);
});

test('a record leads to its subject, which compares versions and leads to a reference', async () => {
  await page.goto(`${node.url}/topics/orders?record=0:0`);
  await follow('Avro, schema 3');
  await follow('orders-value');
  for (const text of ['READWRITE', '"name": "note"']) await see(text);
  await choose('Compare with', 'Version 1');
  await see('"type": "int"', page.locator('del'));
  await see('"name": "note"', page.locator('ins'));
  await audit('subject');
  await choose('Show', 'Version 1');
  await page.getByText('"name": "note"').first().waitFor({ state: 'detached' });
  await follow(markup);
  await see('"name": "cents"');
  assert.equal(await page.getByRole('heading', { level: 1 }).innerText(), markup);
  assert.equal(await page.locator('#injected').count(), 0);
});
