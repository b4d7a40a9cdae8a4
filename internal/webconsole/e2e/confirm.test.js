// A confirmation shows all that it does.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { before, test } from 'node:test';
import { apiOf, audit, base64, binary, choose, confirm, dialog, fill, page, press, rows, see, start } from './harness.js';

const day = 86_400_000;
let node;

before(async () => {
  node = await start('dev', '--port', '0', '--override', 'schema.registry.listener=127.0.0.1:0');
});

const open = (path) => page.goto(node.url + path);
const api = (...args) => apiOf(node.url, ...args);
const quire = (input, ...args) => execFileSync(binary, args, { input, stdio: 'pipe', env: { QUIRE_BOOTSTRAP_SERVER: node.address } });
const create = (name, partitions = 1) => api('POST', '/topics', { name, partitions, configs: { 'retention.ms': '30d' } });
const isDisabled = (name, within = page) => within.getByRole('button', { name, exact: true }).isDisabled();
const retentionOf = async (topic) => (await api('GET', `/topics/${topic}`)).retentionMs;
const committed = async (group) => (await api('GET', `/groups/${group}`)).offsets.map((o) => o.committed);
const commit = (group, topic, offset) => quire('', 'group', 'reset', '--group', group, '--topic', topic, '--to-offset', String(offset), '--yes');
const typeName = (name) => fill('Type the topic’s name to confirm', name);

function write(topic, partition, records, age = 0) {
  const line = `${JSON.stringify({ key: 'k', value: 'v', timestamp: Date.now() - age })}\n`;
  quire(line.repeat(records), 'produce', topic, '--json', '--partition', String(partition));
}

/** The page sees no moment without the topic. */
async function recreate(topic) {
  const seen = await api('GET', `/topics/${topic}`);
  await page.route(new RegExp(`v1/topics/${topic}$`), (route) => route.request().method() === 'GET' ? route.fulfill({ json: seen }) : route.continue());
  await api('DELETE', `/topics/${topic}`);
  await create(topic);
  write(topic, 0, 3);
}

test('a partition’s retention tab shows the loss of the whole topic', async () => {
  await create('whole', 2);
  write('whole', 0, 1);
  write('whole', 1, 500, 3 * day);
  await open(`/topics/whole/partitions/0/retention?retention.ms=${day}`);
  await press('Apply to topic');
  await see('older than 1d: up to 500 records', dialog());
  await audit('confirm-retention');
  write('whole', 0, 50); // the change does not touch these
  await confirm('Apply');
  assert.equal(await retentionOf('whole'), day);
});

test('an erasure spares a topic that was created again', async () => {
  await create('people');
  write('people', 0, 1);
  await open('/topics/people/delete');
  await fill('Key', 'k');
  await press('Count its records');
  await press('Erase');
  await see('This removes 1 record', dialog());
  await typeName('people');
  await recreate('people');
  await press('Erase', dialog());
  await see('the topic was deleted and created again', dialog());
  assert.ok(await isDisabled('Erase', dialog()));
  assert.deepEqual((await api('GET', '/topics/people/erasures')).erasures, []);
  await page.unrouteAll({ behavior: 'wait' });
});

test('the deletion of a topic that was created again needs a second confirmation', async () => {
  await create('twice');
  await open('/topics/twice');
  await press('Actions');
  await press('Delete topic');
  await see('There are none now', dialog());
  await typeName('twice');
  await recreate('twice');
  await press('Delete', dialog());
  await see('the topic was deleted and created again', dialog());
  await see('up to 3 records', dialog());
  assert.equal((await api('GET', '/topics/twice')).offsets, 3);
  await dialog().getByLabel('I have read the new plan').check();
  await confirm('Delete');
  await page.unrouteAll({ behavior: 'wait' });
  assert.equal((await api('GET', '/topics?search=twice')).total, 0);
});

test('old records that arrive after the preview of a config lead to a new plan', async () => {
  await create('late');
  await open('/topics/late/configs?search=retention.ms');
  await press('Edit', rows('Configs').filter({ hasText: /^retention\.ms/ }));
  await fill('Value', '1d');
  await see('There are none now', dialog());
  write('late', 0, 3, 3 * day);
  await press('Save');
  await see('up to 3 records', dialog());
  await press('Save'); // as the second half of a double click
  await audit('confirm-refused');
  assert.equal(await retentionOf('late'), 30 * day);
  await dialog().getByLabel('I have read the new plan').check();
  await confirm('Save');
  assert.equal(await retentionOf('late'), day);
});

test('a reset counts the records of a partition without a commit', async () => {
  await create('orders', 2);
  write('orders', 0, 7);
  write('orders', 1, 2797);
  commit('billing', 'orders:0', 0);
  await open('/groups/billing/reset?to=latest');
  await see('skips 2,797');
  await press('Reset offsets');
  await see('and skip 2804', dialog());
  await audit('confirm-reset');
  await confirm('Reset');
  assert.deepEqual(await committed('billing'), [7, 2797]);
});

test('a reset cannot apply the preview of another time', async () => {
  await create('timed');
  write('timed', 0, 2, 3 * day);
  write('timed', 0, 2, day);
  commit('timed', 'timed', 1);
  await open('/groups/timed/reset');
  await choose('Reset to', 'A time');
  await see('skips 3');
  await fill('Time', new Date(Date.now() - 2 * day).toISOString().slice(0, 16));
  await see('Choose Preview');
  assert.equal(await page.getByRole('button', { name: 'Reset offsets' }).count(), 0);
  await press('Preview');
  await see('skips 1');
  await press('Reset offsets');
  await confirm('Reset');
  assert.deepEqual(await committed('timed'), [2]);
});

test('a reset refuses an offset beyond the end', async () => {
  await create('short');
  write('short', 0, 2);
  commit('short', 'short', 0);
  await open('/groups/short/reset?to=latest');
  await see('skips 2');
  await fill('New offset of short-0', '6925');
  await see('Offset 6925 is beyond the end of short-0, which is 2');
  assert.ok(await isDisabled('Reset offsets'));
  await audit('confirm-beyond');
});

test('dead letters whose originals are trimmed stay available', async () => {
  quire('', 'kafka-features', '--bootstrap-server', node.address, 'upgrade', '--feature', 'share.version=2');
  await Promise.all([create('jobs'), create('dlq.jobs')]);
  write('jobs', 0, 2);
  quire('', 'group', 'config', 'workers', 'errors.deadletterqueue.topic.name=dlq.jobs');
  const headers = Object.entries({ group: 'workers', topic: 'jobs', partition: '0', offset: '0' })
    .map(([name, value]) => ({ key: `__dlq.errors.${name}`, value: base64(value) }));
  await api('POST', '/topics/dlq.jobs/partitions/0/records', { key: base64('k'), value: base64('v'), headers });
  await api('POST', '/topics/jobs/delete-records', { partitions: [{ partition: 0, before: 2 }] });
  await open('/topics/dlq.jobs?record=0:0');
  await press('Send back');
  const form = dialog().last().locator('form');
  await see('they stay available', form);
  assert.ok(await isDisabled('Send back', form));
  await audit('confirm-redrive');
  await form.getByLabel('send the dead letter’s copy').check();
  await see('This sends the copies in 1 of them', form);
  await press('Send back', form);
  await see('Sent 1 record back.');
});

test('a schema that exists is not taken for a new version, and Escape asks before it discards one', async () => {
  for (const schema of ['"int"', '"long"']) await api('POST', '/subject?name=ids', { schema });
  await open('/schemas/subject?name=ids');
  await press('New version');
  await dialog().getByRole('textbox', { name: 'Definition' }).fill('"int"');
  const asked = page.waitForEvent('dialog').then((question) => question.dismiss());
  await page.keyboard.press('Escape');
  await asked;
  await press('Register');
  await see('already is version 1. Version 2 stays the latest', dialog());
  await press('Cancel');
});
