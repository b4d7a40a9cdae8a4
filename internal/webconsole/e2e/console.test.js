import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { apiOf, audit, base64, binary, choose, confirm, desktop, dialog, expectGuardsOf, fill, follow, page, phone, press, rows, run, see, start } from './harness.js';

expectGuardsOf('reassignment');

const markup = '<img src=x id=injected></td>"&amp;';
let cluster;

before(async () => { cluster = await start('dev', '--demo', '--brokers', '3', '--override', 'schema.registry.listener='); });

const open = (path) => page.goto(cluster.url + path);
const api = (...args) => apiOf(cluster.url, ...args);

test('a topic is created, configured, grown, written to and deleted', async () => {
  await open('/topics');
  await see('shop-orders');
  await audit('topics');
  await fill('Search topics', 'PAGE');
  await rows('Topics').nth(1).waitFor({ state: 'detached' });
  await see('page-views');

  await press('Create topic');
  await fill('Name', 'no spaces');
  await press('Create');
  await dialog().getByRole('alert').waitFor();
  await audit('create');
  await fill('Name', 'fresh');
  await confirm('Create');

  await follow('Configs');
  const row = rows('Configs').filter({ hasText: /^retention\.ms/ });
  await press('Edit', row);
  await fill('Value', '2h');
  await see('retention.ms=7200000, which is 2h');
  await confirm('Save');
  await see('this topic', row);
  await audit('configs');

  await press('Actions');
  await press('Add partitions');
  await fill('New total (now 1)', '7');
  await see('About 85% of the keys move');
  await confirm('Add');
  await follow('Partitions');
  await see('fresh-6');
  await audit('partitions');

  await api('GET', '/topics/fresh/partitions/3');
  await follow('Produce');
  await fill('Key', '21'); // Kafka's murmur2 of it is -973932308
  await see('This key goes to partition 3');
  await fill('Value', '{"id":9007199254740993}');
  await press('Produce');
  await see('Written to');
  await audit('produce');
  await follow('partition 3 at offset 0');
  await see('"id": 9007199254740993', dialog());
  await press('Close');

  await press('Actions');
  await press('Delete topic');
  await fill('Type the topic’s name to confirm', 'other');
  await press('Delete');
  await see('does not match');
  await fill('Type the topic’s name to confirm', 'fresh');
  await confirm('Delete');
  assert.equal((await api('GET', '/topics?search=fresh')).total, 0);
});

test('records are sought, filtered and tailed', async () => {
  await open('/topics/shop-orders');
  await see(/^Newest 50 of [\d,]+$/);
  await audit('records');
  const key = await rows('Records').first().locator('.key').innerText();
  await fill('Search keys, values and headers', key);
  await press('Search');
  await see(/searched/);
  await see(key, rows('Records').first());
  await fill('Search keys, values and headers', '"order":105000');
  await press('Search');
  await see(/^1 record · searched ([\d,]+) of \1 offsets/);
  await rows('Records').getByRole('link').first().click();
  await page.reload();
  await see('trace-id', dialog());
  await audit('record');

  await open('/topics/shop-orders?partition=1');
  await press('Filters');
  await choose('Start from', 'An offset');
  await fill('Offset', '2500');
  await press('Search');
  await see('2,500', rows('Records').first());
  const timestamp = await rows('Records').nth(7).locator('td').nth(2).innerText();
  await choose('Start from', 'A time');
  await page.getByLabel('Time', { exact: true }).evaluate((input, value) => { input.value = value; }, timestamp.replace(' ', 'T'));
  await press('Search');
  await see('2,507', rows('Records').first());
  const end = await rows('Records').nth(3).locator('td').nth(2).innerText();
  await page.getByLabel('End before').evaluate((input, value) => { input.value = value; }, end.replace(' ', 'T'));
  await press('Search');
  await see(/^3 records · searched ([\d,]+) of \1 offsets/);

  await open('/topics/shop-orders');
  await press('Follow');
  await see('Live');
  await rows('Records').first().waitFor();
  await press('Stop');
  await see('Paused');
  await api('POST', '/topics/shop-orders/partitions/2/records', { value: base64('sent while paused') });
  await press('Continue');
  await see('sent while paused');
  await follow('Groups');
  await see('nightly-export');
  await audit('topic-groups');
});

test('a followed record stops being open when its marker arrives', async () => {
  await open('/topics/payments?from=end');
  const marker = rows('Records').filter({ hasText: 'marker' }).last();
  await rows('Records').filter({ hasText: 'open transaction' }).first().waitFor();
  await marker.waitFor();
  await press('Stop');
  await see('Paused');
  const ended = new Set();
  for (const row of await rows('Records').all()) {
    const [partition, text] = [await row.locator('td').nth(1).innerText(), await row.innerText()];
    if (text.includes('marker')) ended.add(partition);
    else assert.ok(!ended.has(partition) || !text.includes('open transaction'), text);
  }
});

test('the records come first, on a phone too, and the rest is behind buttons', async () => {
  await open('/topics/shop-orders');
  await see(/^Newest 50 of [\d,]+$/);
  for (const [viewport, most] of [[phone, 560], [desktop, 360]]) {
    await page.setViewportSize(viewport);
    const { y } = await rows('Records').first().boundingBox();
    assert.ok(y < most, `the first record is at ${y} px of ${viewport.height}`);
  }
  assert.equal(await page.getByRole('textbox').count(), 1);
  await page.getByRole('button', { name: 'Actions' }).press('Enter');
  await audit('actions');
  for (const key of ['Tab', 'Enter']) await page.keyboard.press(key);
  await see('their new records lose their order');
  await page.keyboard.press('Escape');
  await page.locator('button:focus[aria-expanded=false]', { hasText: 'Actions' }).waitFor();
});

test('the filter that is shown applies', async () => {
  await open('/topics/shop-orders');
  await fill('Search keys, values and headers', '"ORDER":105000');
  await press('Filters');
  await page.getByLabel('Ignore case').check();
  await see(/^1 record · searched ([\d,]+) of \1 offsets/);
  await press('Filters');
  await see('Any case');
  await follow('Records');
  await see(/^Newest 50 of [\d,]+$/);
  assert.equal(await page.getByLabel('Search keys, values and headers').inputValue(), '');
});

test('invisible characters are escapes, and sending again warns on a compacted topic', async () => {
  await api('POST', '/topics', { name: 'files', configs: { 'cleanup.policy': 'compact' } });
  const [name, joined] = ['abc\u202egpj.exe', '👩\u200d💻 می\u200cروم'];
  await api('POST', '/topics/files/partitions/0/records', {
    key: base64(name), value: base64(JSON.stringify({ name, joined, hidden: 'a\u200db\u{e0041}' })), headers: [{ key: name, value: base64(name) }],
  });
  await open('/topics/files?record=0:0');
  for (const text of [String.raw`"abc\u202egpj.exe"`, String.raw`"a\u200db\udb40\udc41"`, joined]) await see(text, dialog());
  assert.ok(!(await page.locator('body').textContent()).includes('\u202e'));
  await press('Send again');
  await see('This topic is compacted, so this replaces any newer value of the key');
  await open('/topics');
  await api('DELETE', '/topics/files');
});

test('a comparison in the search field is offered as a filter', async () => {
  await open('/topics/shipments');
  await fill('Search keys, values and headers', 'status = shipped');
  await press('Search');
  await press('Compare the field instead');
  await see('{"status":"shipped"', rows('Records').first());
});

test('values are decoded, filtered by field, exported and sent again', async () => {
  await open('/topics/shipments');
  await see('MessagePack', rows('Records').first());
  await press('Filters');
  await fill('Value fields', 'status = SHIPPED and to.city = osaka');
  await press('Search');
  await see('No records found');
  await page.getByLabel('Ignore case').check();
  await see('{"status":"shipped"', rows('Records').first());
  await audit('decoded');
  await fill('Value fields', 'stauts != shipped');
  await press('Search');
  await see(/None of the \d+ records has a field stauts; did you mean status\?/);
  await choose('Read values as', 'By schema id');
  await see('The filter passes over records that are not decoded');

  await api('POST', '/topics', { name: 'exported', partitions: 1 });
  const framed = Buffer.concat([Buffer.from([0, 0, 0, 0, 7]), Buffer.from(JSON.stringify({ id: 1, markup }).replace(':1', ':9007199254740993'))]);
  const long = 'x'.repeat(20_000);
  for (const [key, value] of [['=1+1', ' @SUM(A1)'], ['a"b,c', long], ['', Buffer.from([0, 0, 0, 0, 9, 1, 2, 3, 255])], ['k', framed]]) {
    await api('POST', '/topics/exported/partitions/0/records', { key: base64(key), value: base64(value) });
  }
  await open('/topics/exported?from=oldest');
  await see('JSON, schema 7');
  const exported = async (name) => {
    await press('Export');
    const [file] = await Promise.all([page.waitForEvent('download'), press(name)]);
    return readFileSync(await file.path(), 'utf8');
  };
  const csv = await exported('Export CSV');
  for (const cells of ['kafka.key,kafka.value,id,markup\r\n', `,'=1+1,' @SUM(A1),,\r\n`, `"a""b,c",${long},`, ',"",base64:AAAAAAkBAgP/,', ',k,,9007199254740993,']) assert.ok(csv.includes(cells), csv.slice(0, 300));
  const lines = await exported('Export JSON Lines');
  assert.deepEqual(lines.trimEnd().split('\n').map((line) => JSON.parse(line).valueBase64 ?? JSON.parse(line).value), [' @SUM(A1)', long, 'AAAAAAkBAgP/', framed.toString()]);
  assert.ok(lines.includes('"decodedValue":{"id":9007199254740993,'));

  await follow('2');
  await see('because no schema registry is configured', dialog());
  await audit('undecoded');
  await press('Close');
  await follow('3');
  await see('"id": 9007199254740993', dialog());
  assert.equal(await page.locator('#injected').count(), 0);
  await press('Send again');
  await press('Send');
  await see('exported-0 at offset 4');
  assert.equal((await api('GET', '/topics/exported/partitions/0/records/4')).value, base64(framed));

  await open('/topics/exported/produce');
  await choose('Value format', 'JSON by a schema');
  await press('Produce');
  await see('set console.schema.registry.url');
  await audit('produce-schema');
});

test('an export of the newest records is in the order of their offsets', async () => {
  await api('POST', '/topics', { name: 'states', partitions: 2 });
  const states = Array.from({ length: 700 }, (_, n) => `${n}`);
  for (const partition of ['0', '1']) {
    execFileSync(binary, ['produce', 'states', '--json', '-p', partition, '--bootstrap-server', cluster.address], {
      input: states.map((value, n) => `${JSON.stringify({ key: partition, value, timestamp: Date.now() - (n % 7) * 1000 })}\n`).join(''), stdio: 'pipe',
    });
  }
  await open('/topics/states');
  await press('Export');
  const [file] = await Promise.all([page.waitForEvent('download'), press('Export JSON Lines')]);
  const records = readFileSync(await file.path(), 'utf8').trimEnd().split('\n').map((line) => JSON.parse(line));
  for (const key of ['0', '1']) assert.deepEqual(records.filter((r) => r.key === key).map((r) => r.value), states);
});

test('an export has the old records of each partition while new ones arrive', async () => {
  await api('POST', '/topics', { name: 'growing', partitions: 2 });
  const produce = (partition, n, timestamp) => execFileSync(binary, ['produce', 'growing', '--json', '-p', partition, '--bootstrap-server', cluster.address], {
    input: `${JSON.stringify({ value: `of ${partition}`, timestamp })}\n`.repeat(n), stdio: 'pipe',
  });
  produce('0', 600, Date.now());
  await open('/topics/growing?from=oldest');
  await see('of 0');
  await page.route(/cursor=.*whole=true/, (route) => {
    produce('1', 500, Date.now() - 3_600_000);
    return route.continue();
  }, { times: 1 });
  await press('Export');
  const [file] = await Promise.all([page.waitForEvent('download'), press('Export CSV')]);
  assert.equal(readFileSync(await file.path(), 'utf8').match(/of 0/g).length, 600);
});

test('aborted records are marked, and can be hidden', { timeout: 180_000 }, async () => {
  while (!(await api('GET', '/topics/payments/records?from=oldest')).records.some((r) => r.transaction === 'aborted')) await setTimeout(200);
  await open('/topics/payments?from=oldest');
  await rows('Records').getByText('aborted').first().waitFor();
  await audit('transactions');
  await press('Filters');
  await page.getByLabel('Committed records only').check();
  await rows('Records').getByText(/aborted|marker/).first().waitFor({ state: 'detached' });
  await see('"payment"', rows('Records').first());
});

test('a partition shows its ruler, a lookup and a retention preview', async () => {
  await open('/topics/shop-orders/partitions/0');
  for (const mark of ['Last stable offset', 'Replica 3', 'Group nightly-export', 'Group packing']) await see(mark);
  await audit('partition');

  await follow('Find');
  await fill('Offset', '2345');
  await press('Find');
  await see('arrives at offset 2,345');
  await audit('find');
  await fill('Offset', '999999999');
  await press('Find');
  await see('999999999', page.getByRole('alert'));
  await choose('Find by', 'Time');
  await see('The time index has');

  await follow('Retention');
  await page.getByRole('slider', { name: 'retention.ms' }).press('ArrowLeft');
  await see('kept for at least 30m');
  await see('at the next check', rows('Retention of each segment').first());
  await audit('retention');
  assert.equal((await api('GET', '/topics/shop-orders')).retentionMs, 3_600_000);
});

test('the retention view shows exact retention and a hold', async () => {
  await api('POST', '/topics', { name: 'visits', configs: { 'retention.exact': 'true' } });
  await api('POST', '/topics/visits/partitions/0/records', { value: base64('unread') });
  await open('/topics/visits/partitions/0/retention');
  await see('retention.exact=true');
  await audit('exact');
  await api('PATCH', '/topics/visits/configs', { 'retention.exact': null, 'retention.hold.groups': 'archive', 'retention.hold.max.bytes': '1000000000' });
  await see('none', rows('Groups that retention waits for').filter({ hasText: 'archive' }));
  await see(/after .* more/);
  await audit('hold');
  await open('/topics');
  await api('DELETE', '/topics/visits');
});

test('the cleaner leaves gaps', async () => {
  await open('/topics/customers/partitions/0/cleaner');
  await see('Gaps: 0 offsets');
  await see('Superseded by offset');
  await audit('cleaner');
  await press('Run the cleaner');
  await confirm('Compact');
  await see(/Gaps: \d{3} offsets/);
  await page.getByTitle('A tombstone, kept until its delete horizon').first().waitFor();
  await audit('cleaned');
});

test('the overview shows the cluster and what needs attention', async () => {
  await open('/');
  for (const text of ['3 of 3', /and \d internal/, /KiB\/s/]) await see(text);
  // A busy machine adds findings of its own, which can move these behind "more".
  for (const title of ['Data outlives its retention', 'Records were refused as too large', 'A group is falling behind retention']) {
    await page.getByRole('heading', { name: title, includeHidden: true }).first().evaluate((found) => found.closest('details')?.setAttribute('open', ''));
    await see(title);
  }
  await rows('Recent events').first().waitFor();
  await audit('overview');
  await follow('Data outlives its retention');
  await see('What goes next');
});

test('the lag of a backdated record has both its ages', async () => {
  const group = { id: 'nightly-export', topics: [], memberCount: 0, lagComplete: true, lagRecords: 1, waitSeconds: 5, lagSeconds: 3000 };
  await page.route(/group-summaries/, (route) => route.fulfill({ json: { groups: [group] } }));
  await open('/groups');
  await see(/^5 ?s ?50 ?m.* by timestamp$/, rows('Groups'));
  await page.unrouteAll({ behavior: 'wait' });
});

test('groups show lag, members and history, and offsets are reset', async () => {
  await open('/groups');
  await see('page-views', rows('Groups').filter({ hasText: 'consumer' }));
  await see('shop-orders', rows('Groups').filter({ hasText: 'share' }));
  await audit('groups');
  await press('Lag in records');
  await see('nightly-export', rows('Groups').first());
  await follow('billing');
  await see('billing-1', rows('Lag by partition'));
  await audit('group');
  await follow('Members');
  await see('shop-orders', rows('Members'));
  await audit('members');
  await follow('History');
  await see(/billing-\d/, rows('Rebalance history'));
  await audit('history');

  await open('/groups/nightly-export/reset');
  await choose('Reset to', 'An offset');
  await fill('Offset', '3000');
  await press('Preview');
  await see('skips 2,650');
  await fill('New offset of shop-orders-1', '2999');
  await audit('reset');
  const committed = async () => (await api('GET', '/groups/nightly-export')).offsets.map((o) => o.committed);
  await press('Reset offsets');
  assert.deepEqual(await committed(), [350, 650, 950]);
  await confirm('Reset');
  assert.deepEqual(await committed(), [3000, 2999, 3000]);
});

test('clients are listed, and lead to a quota', async () => {
  await open('/clients');
  await see('billing', rows('Clients').filter({ hasText: 'billing-1' }));
  await audit('clients');
  await fill('Search clients', 'too_large');
  await see('MESSAGE_TOO_LARGE', rows('Clients'));
  await rows('Clients').nth(1).waitFor({ state: 'detached' });
  await press('Set quota');
  assert.equal(await dialog().getByRole('textbox', { name: 'Client id' }).inputValue(), 'image-resizer');
  await open('/topics/page-views/clients');
  await see('reads page-views', rows('Clients').filter({ hasText: 'analytics-1' }));
  await audit('topic-clients');
});

test('dead letters are sent back to their topic', async () => {
  const quire = (...args) => execFileSync(binary, args, { stdio: 'pipe', env: { QUIRE_BOOTSTRAP_SERVER: cluster.address } });
  quire('kafka-features', '--bootstrap-server', cluster.address, 'upgrade', '--feature', 'share.version=2');
  await Promise.all(['jobs', 'dlq.jobs'].map((name) => api('POST', '/topics', { name, partitions: 1 })));
  quire('group', 'config', 'packing', 'errors.deadletterqueue.topic.name=dlq.jobs');
  for (const offset of ['0', '1']) {
    await api('POST', '/topics/jobs/partitions/0/records', { value: base64('job'), headers: [{ key: 'trace', value: null }] });
    const headers = Object.entries({ group: 'packing', topic: 'jobs', partition: '0', offset })
      .map(([name, value]) => ({ key: `__dlq.errors.${name}`, value: base64(value) }));
    await api('POST', '/topics/dlq.jobs/partitions/0/records', { headers });
  }
  await open('/topics/dlq.jobs?record=0:1');
  await press('Send back');
  await see('This sends 1 record from dlq.jobs back to jobs');
  await press('Send back', dialog().last().locator('form'));
  await see('Sent 1 record back.');
  await open('/groups/packing');
  await press('Send dead letters back');
  await see('This sends 1 record from dlq.jobs back to jobs');
  await audit('redrive');
  await press('Send back');
  await see('Sent 1 record back.');
  assert.equal((await api('GET', '/topics/jobs/partitions/0/records/3')).headers[0].key, 'trace');
});

test('a topic shows its write rate', async () => {
  await open('/topics/page-views/partitions');
  await see(/^[1-9][\d,.]*\/s$/, page.locator('.figures'));
  await page.getByRole('img', { name: 'Offsets written per second' }).waitFor();
});

test('the keyboard opens and closes a dialog', async () => {
  await open('/topics');
  await see('shop-orders');
  for (const key of ['Tab', 'Enter', 'Tab', 'Enter']) await page.keyboard.press(key);
  await dialog().locator('input:focus').waitFor();
  await page.keyboard.press('Escape');
  await page.locator('button:focus', { hasText: 'Create topic' }).waitFor();
});

test('markup, binary and large values, and a deleted topic are shown as what they are', async () => {
  await api('POST', '/topics', { name: 'odd', configs: { 'max.message.bytes': '2000000' } });
  for (const value of [markup, [0, 255, 254], `${'x'.repeat(2 ** 20 - 3)}END`]) {
    await api('POST', '/topics/odd/partitions/0/records', { key: base64(markup), value: base64(value), headers: [{ key: markup, value: base64(markup) }] });
  }
  const consumer = run('kafka-console-consumer', '--bootstrap-server', cluster.address, '--topic', 'odd', '--group', markup, '--command-property', `client.id=${markup}`);
  await open('/groups');
  await follow(markup);
  await follow('Members');
  await see(markup, rows('Members'));
  assert.equal(await page.locator('#injected').count(), 0);
  await consumer.stop();

  await open('/topics/odd?record=0:2');
  await see('The first 64.0 KiB of 1.0 MiB');
  await press('Hex', page.getByRole('region', { name: 'Value' }));
  await see('00000010 78 78');
  await press('Close');
  await see('binary00 ff fe');
  await see(markup, rows('Records'));
  assert.equal(await page.locator('#injected').count(), 0);
  await api('DELETE', '/topics/odd');
  await see('it may have been deleted');
});

test('without a registry, Schemas says how to turn one on', async () => {
  await open('/schemas');
  await see('schema.registry.listener=');
  await audit('subjects-off');
});

test('a node that stops is reported, and its last data stays', async () => {
  const asked = page.waitForResponse('**/api/v1/cluster');
  await open('/topics');
  await asked;
  await see('shop-orders');
  await cluster.stop();
  await see('This node does not answer');
  await see('shop-orders');
  await audit('stopped');
});

test('a SASL listener makes the console ask for a login', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'quire-console-'));
  t.after(() => cluster.stop().then(() => rmSync(directory, { recursive: true })));
  cluster = await start('serve', ...[
    `log.dirs=${directory}`, 'listeners=SASL_PLAINTEXT://127.0.0.1:0', 'admin.listener=', 'console.listener=127.0.0.1:0', 'sasl.enabled.mechanisms=PLAIN',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";',
  ].flatMap((setting) => ['--override', setting]));
  await open('/topics');
  await fill('User', 'alice');
  await fill('Password', 'wrong');
  await press('Sign in');
  await see('Wrong user or password');
  await audit('sign-in');
  await fill('Password', 'secret');
  await press('Sign in');
  await see('No topics yet');
  await press('Sign out');
  await see('Use your Kafka user');
});
