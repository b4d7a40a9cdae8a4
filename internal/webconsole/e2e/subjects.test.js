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

test('a schema is checked, registered, used by the form of its topic, and deleted', async () => {
  const dialog = page.getByRole('dialog');
  const user = (...fields) => JSON.stringify({ type: 'record', name: 'User', fields: [{ name: 'age', type: 'int' }, ...fields] }, null, 2);
  quire('', 'topic', 'create', 'users', '--config', 'confluent.value.schema.validation=true');
  await page.goto(`${node.url}/schemas`);
  await press('Register a schema');
  await fill('Subject', 'users-value');
  await dialog.getByRole('textbox', { name: 'Definition' }).fill(user());
  await press('Check');
  await see('This schema can be registered.');
  await press('Register');
  await press('New version');
  await dialog.getByRole('textbox', { name: 'Definition' }).fill(user({ name: 'city', type: 'string' }));
  await press('Register');
  await see('give the field a default');
  await audit('register');
  await press('Cancel');

  await follow('users');
  await follow('Produce');
  await see('Avro, version 1');
  await page.waitForFunction(() => document.querySelector('textarea')?.value.includes('age'));
  await press('Produce');
  await see('partition 0 at offset 0');
  await audit('produce-by-schema');

  await follow('users-value');
  await see('"name": "age"');
  await press('Actions');
  await press('Delete subject');
  await fill('Type the subject’s name to confirm', 'users-value');
  await press('Delete');
  await see('1–50 of 52');
});
