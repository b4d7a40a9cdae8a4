// What the forms keep, send and say. The tests share one node, on which the anonymous user may do everything.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { before, test } from 'node:test';
import { apiOf, audit, base64, binary, confirm, desktop, dialog, fill, follow, page, press, rows, run, see, start } from './harness.js';

let node;

before(async () => {
  node = await start('dev', '--port', '0', ...[
    'schema.registry.listener=127.0.0.1:0', 'super.users=User:ANONYMOUS',
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  ].flatMap((setting) => ['--override', setting]));
});

const open = (path) => page.goto(node.url + path);
const api = (...args) => apiOf(node.url, ...args);
const quire = (input, ...args) => execFileSync(binary, [...args, '--bootstrap-server', node.address], { input, stdio: 'pipe' });
const typed = (label) => page.getByRole('textbox', { name: label, exact: true }).inputValue();
const figure = (name) => page.locator('.figures > div').filter({ has: page.getByText(name, { exact: true }) });

/** Creates a topic with one partition, and writes lines of KEY:VALUE to it. */
async function topicWith(name, lines = []) {
  await api('POST', '/topics', { name, partitions: 1 });
  if (lines.length > 0) quire(`${lines.join('\n')}\n`, 'produce', name, '-K', ':');
}

/** Lets the node carry out the next change whose URL matches, and then ends the request as lose does. */
const loseResponse = (url, lose) => page.route(url, async (route) => {
  if (route.request().method() === 'GET') return route.continue();
  await route.fetch();
  await lose(route);
});

/** Does something after which the browser asks a question, and answers that. */
async function answering(answer, act) {
  await Promise.all([page.waitForEvent('dialog').then((question) => question[answer]()), act()]);
}

async function exported(name) {
  await press('Export');
  const [file] = await Promise.all([page.waitForEvent('download'), press(name)]);
  return readFileSync(await file.path(), 'utf8');
}

test('after an erasure, the count of records is an upper bound, and a missing record is not blamed on compaction', async () => {
  await topicWith('people', ['ann', 'bob', 'ann', 'cy', 'ann', 'di', 'ann', 'ed', 'flo'].map((key) => `${key}:x`));
  await open('/topics/people?record=0:2');
  await see(/^9$/, figure('Records'));
  await follow('Erase this key');
  await page.waitForFunction(() => document.querySelector('input[name=key]')?.value === '61 6e 6e');
  await press('Count its records');
  await press('Erase');
  await fill('Type the topic’s name to confirm', 'people');
  await confirm('Erase');
  await see('at most 9', figure('Records'));
  await open('/topics');
  await see('at most 9', rows('Topics').filter({ hasText: 'people' }));
  await open('/topics/people?record=0:2');
  await see('has no record at offset 2; an erasure may have removed it', dialog());
});

test('a change whose response is lost may have happened', async (t) => {
  t.after(() => page.unrouteAll({ behavior: 'wait' }));
  await topicWith('lost');
  await loseResponse('**/partitions/0/records', (route) => route.abort());
  await open('/topics/lost/produce');
  await fill('Value', 'once');
  await press('Produce');
  await see('The record may have been written', page.getByRole('alert'));
  await follow('Records');
  await follow('once');
  await press('Send again');
  await press('Send');
  await see('The record may have been written', page.getByRole('alert'));

  await loseResponse('**/v1/topics', (route) => route.fulfill({ status: 504, body: 'Gateway Timeout' }));
  await open('/topics');
  await press('Create topic');
  await fill('Name', 'behind-a-proxy');
  await press('Create');
  await see('The change may have been made', dialog());
  await page.unrouteAll({ behavior: 'wait' });
  await press('Create');
  await see(/^Topic .*already exists/, dialog());

  await page.route('**/partitioner', (route) => route.abort()); // it changes nothing
  await open('/topics/lost/produce');
  await fill('Key', 'k');
  await press('Produce');
  await see(/^This node does not answer/, page.locator('form').getByRole('alert'));
});

test('a dialog with typed text asks before Escape, Back or a reload discards it', async () => {
  await open('/topics');
  await follow('Schemas');
  await press('Register a schema');
  await fill('Definition', '"string"');
  const escape = () => page.keyboard.press('Escape');
  const inPage = (act) => () => page.evaluate(act);
  for (const act of [inPage(() => history.back()), escape, escape, escape, inPage(() => location.reload())]) await answering('dismiss', act);
  assert.equal(await typed('Definition'), '"string"');
  await answering('accept', escape);
  await dialog().waitFor({ state: 'detached' });
});

test('the draft of a record outlasts other pages, and its headers keep their spaces', async () => {
  const headers = 'Headers, one name=value per line';
  await topicWith('drafts');
  await open('/topics/drafts/produce');
  const texts = [['Key', 'k'], ['Value', 'half typed'], [headers, 'padded= a \n\nempty=']];
  for (const [label, text] of texts) await fill(label, text);
  await follow('Configs');
  await follow('Topics');
  await follow('drafts');
  await follow('Produce');
  for (const [label, text] of texts) assert.equal(await typed(label), text);
  await press('Produce');
  await see('Written to');
  const record = await api('GET', '/topics/drafts/partitions/0/records/0');
  assert.deepEqual(record.headers, [{ key: 'padded', value: base64(' a ') }, { key: 'empty', value: '' }]);

  await follow('Records');
  await follow('Produce');
  assert.equal(await typed('Value'), '');
  await fill('Value', 'unwanted');
  await answering('accept', () => press('Discard'));
  await page.getByRole('button', { name: 'Discard' }).waitFor({ state: 'detached' });
  assert.equal(await typed('Value'), '');
});

test('edit and send names the schema with which it writes', async () => {
  const register = (...fields) => quire(JSON.stringify({ type: 'record', name: 'Order', fields }), 'schema', 'register', 'orders-value', '-');
  await topicWith('orders');
  register({ name: 'id', type: 'int' });
  quire('{"id":1}', 'produce', 'orders', '--subject', 'orders-value');
  register({ name: 'id', type: 'int' }, { name: 'note', type: 'string', default: '' });
  const schemaAt = async (offset) => (await api('GET', `/topics/orders/partitions/0/records/${offset}`)).decodedValue.schemaId;
  const own = await schemaAt(0);
  await open('/topics/orders/produce?copyOf=0:0');
  await see(`Unless you edit it, it keeps schema ${own}.`);
  await press('Produce');
  await see('at offset 1');
  await fill('Value', '{"id":2}');
  await see(new RegExp(`^Avro, version 2, schema ${own + 1}$`));
  await press('Produce');
  await see('at offset 2');
  assert.deepEqual([await schemaAt(1), await schemaAt(2)], [own, own + 1]);
});

test('an exact key is exported alone, with its numbers as numbers', async () => {
  await topicWith('balances', ['customer-1:-5', 'customer-10:7', 'customer-1:{"sum":-1.5e3,"note":"-5+1"}']);
  await open('/topics/balances');
  await press('Filters');
  await fill('Key is', 'customer-1');
  await press('Search');
  await see(/^2 records · searched/);
  const lines = (await exported('Export CSV')).trimEnd().split('\r\n').slice(1);
  assert.deepEqual(lines.map((line) => line.slice(line.indexOf('customer'))), ['customer-1,,,-5', "customer-1,-1.5e3,'-5+1,"]);
});

test('load more keeps the newest rows', async () => {
  await topicWith('many', Array.from({ length: 600 }, (_, n) => `k:${n}`));
  await open('/topics/many');
  for (let shown = 50; shown < 550; shown += 50) {
    await see(`Newest ${shown} of 600`);
    await page.getByText('Load more').click();
  }
  await see('Newest 550 of 600');
  assert.equal(await page.locator('tbody td').first().innerText(), '599');
});

test('only a compacted topic has a Cleaner tab', async () => {
  await topicWith('plain');
  await open('/topics/plain/partitions/0');
  await see('Segment files');
  const cleaner = page.getByRole('link', { name: 'Cleaner' });
  assert.equal(await cleaner.count(), 0);
  await api('PATCH', '/topics/plain/configs', { 'cleanup.policy': 'compact' });
  await cleaner.waitFor();
});

test('a consumer needs a group, in the form for ACLs and in the explanation', async () => {
  await api('POST', '/users', { name: 'billing', password: 'secret' });
  await api('POST', '/acls', { principal: 'billing', operations: ['Read'], resources: [{ type: 'topic', name: 'orders' }] });
  const why = '/security/why?principal=billing&name=orders';
  await open(why);
  await see('Denied in a consumer group');
  await audit('why-group');

  await follow('Users');
  await follow('billing');
  await press('Add ACLs');
  assert.equal(await typed('User'), 'User:billing');
  await fill('Topic', 'orders');
  await press('Add');
  await dialog().locator('input[name=group]:invalid:focus').waitFor();
  await fill('Group', 'invoices');
  await confirm('Add');

  await open(`${why}&consumerGroup=other`);
  await see(/^Denied: READ on group other/);
  await fill('Consumer group', 'invoices');
  await press('Explain');
  await see(/^Allowed: READ on topic orders/);
});

test('a client shows its quota, and Set quota begins with it', async () => {
  await topicWith('limited');
  await api('PATCH', '/quotas', { entity: { 'client-id': 'reader' }, values: { consumer_byte_rate: '2MiB' } });
  const consumer = run('kafka-console-consumer', '--bootstrap-server', node.address, '--topic', 'limited', '--command-property', 'client.id=reader');
  await open('/clients?search=reader');
  await see('Fetch up to 2.0 MiB/s', rows('Clients'));
  await press('Set quota', rows('Clients').first());
  assert.deepEqual([await typed('Client id'), await typed('Fetch')], ['reader', '2097152']);
  await fill('Fetch', '3MiB');
  await see('3.0 MiB/s for consuming');
  await confirm('Save');
  await see('Fetch up to 3.0 MiB/s', rows('Clients'));
  await consumer.stop();
});

test('rates fit on one line of a laptop, and tabs and the value have room on a phone', async (t) => {
  t.after(() => page.setViewportSize(desktop));
  await page.setViewportSize({ width: 1280, height: 800 });
  await open('/');
  await see('Fetched');
  const heights = await page.locator('.stats dd').evaluateAll((all) => all.map((dd) => Object.assign(dd, { textContent: '1023.9 KiB/s' })).map((dd) => dd.offsetHeight));
  assert.deepEqual([...new Set(heights)], [30]);

  await topicWith('narrow');
  await page.setViewportSize({ width: 390, height: 800 });
  await open('/topics/narrow/produce');
  assert.ok((await page.getByLabel('Value', { exact: true }).boundingBox()).width > 300);
  const [first, second] = await Promise.all([0, 1].map((n) => page.locator('.tabs a').nth(n).boundingBox()));
  assert.ok(second.x - first.x - first.width >= 12);
});
