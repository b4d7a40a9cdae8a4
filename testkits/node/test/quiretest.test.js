'use strict';
// Tests of the installed package, as CommonJS. ../../test runs them.

const assert = require('node:assert/strict');
const { spawnSync } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const https = require('node:https');
const { createRequire } = require('node:module');
const net = require('node:net');
const os = require('node:os');
const path = require('node:path');
const { json } = require('node:stream/consumers');
const { test } = require('node:test');
const { pathToFileURL } = require('node:url');
const vm = require('node:vm');
const { QuireError, start } = require('quiretest');

/** @param {string} script */
const runNode = (script) => spawnSync(process.execPath, ['-e', script], { encoding: 'utf8', timeout: 60_000 });

test('apply', async (t) => {
  using directory = fs.mkdtempDisposableSync(path.join(os.tmpdir(), 'apply-'));
  const file = path.join(directory.path, 'kafka.yaml');
  fs.writeFileSync(file, 'topics: {orders: {replicas: 3}}\nusers: {shop: {writes: orders}}');
  for (const apply of [file, [pathToFileURL(file), directory.path]]) {
    const quire = await start({ apply });
    t.after(() => quire.close());
    assert.equal(await quire.leader('orders'), 1);
    assert.equal(quire.clientConfig('shop')['sasl.username'], 'shop');
  }
  fs.writeFileSync(file, 'topics:\n  orders: {partitons: 3}');
  await assert.rejects(start({ apply: file }), /kafka\.yaml:2: /);
  // @ts-expect-error: it takes paths
  await assert.rejects(start({ apply: { topics: {} } }), /expected a path/);
});

test('operations', async (t) => {
  const quire = await start({ brokers: 3, topics: { orders: { configs: { 'retention.ms': 60000 } } }, settings: { 'num.partitions': 2 } });
  t.after(() => quire.close());
  const slow = await quire.delay(500, { api: 'Fetch', clientId: 'shop', afterHandling: true });
  await slow[Symbol.asyncDispose]();
  assert.equal(await slow.hits(), 0);
  const cleared = await quire.disconnect({ node: 2 });
  await quire.clearFaults();
  await cleared.remove();
  assert.equal(await cleared.hits(), 0);
  const warned = once(process, 'warning');
  assert.equal((await quire.reset()).length, 2);
  assert.match((await warned)[0].message, /never hit: handle, then delay 500ms for Fetch requests, client shop/);
  await quire.createTopic('audit', { partitions: 2, replicationFactor: 1, configs: { 'retention.ms': '7d' } });
  assert.ok([1, 2, 3].includes(await quire.leader('audit', 1)));
  await assert.rejects(quire.records('audit', 1, 10), /topic audit has 0 records, not 1/);
  await quire.reset({ data: true });
  await assert.rejects(quire.leader('audit'), /there is no topic/);
  await assert.rejects(quire.expireMember('nobody'), /nobody/);
  const next = ((await quire.moveLeader('orders')) % 3) + 1;
  assert.equal(await quire.moveLeader('orders', 0, next), next);
  assert.equal(await quire.moveCoordinator('billing', 2), 2);
  assert.equal(await quire.moveCoordinator({ transactionalId: 'shop' }, 3), 3);
  await assert.rejects(quire.rebalance('nobody'), /nobody/);
  await quire.stop(1);
  await quire.kill(2);
  await assert.rejects(quire.restart(3), /most of the 3 nodes/);
  await quire.restart(1, 2);
  await quire[Symbol.asyncDispose]();
  assert.throws(() => process.kill(quire.pid, 0), { code: 'ESRCH' });
  await assert.rejects(quire.stop(), /closed/);
});

test('unknown names', async (t) => {
  await assert.rejects(start({ settings: { 'num.partitons': 2 } }), /did not start.*num\.partitons/);
  await assert.rejects(start({ broker: 3 }), /unknown option "broker"/);
  await assert.rejects(start({ topics: ['orders'] }), QuireError);
  const quire = await start();
  t.after(() => quire.close());
  await assert.rejects(quire.fail('NO_SUCH'), /unknown error "NO_SUCH".*names$/);
  await assert.rejects(quire.delay('2s'), /'2s': expected a number of milliseconds/);
  await assert.rejects(start({ acls: [{ user: '*', operations: 'reed', topic: 'a' }] }), /did not start.*no operation "reed".*All$/);
  assert.throws(() => quire.clientConfig('app'), /no user "app"/);
  assert.throws(() => quire.kafkaJSConfig(undefined, { container: true }), /containerHost/);
  assert.equal(quire.clientConfig()['bootstrap.servers'], quire.bootstrapServers);
  await assert.rejects(quire.disconnect({ topik: 'orders' }), /topik/);
  await assert.rejects(start({ users: { a: undefined } }), /password of user a is undefined/);
  await assert.rejects(start({ topics: { 'a:b': 1 } }), /has a colon/);
  await assert.rejects(quire.fail('INVALID_RECORD', 'a'), /the selection is 'a'/);
  await assert.rejects(quire.reset(true), /data: true/);
  await assert.rejects(quire.kill(undefined), /no argument for all/);
});

test('a port in use', async (t) => {
  const taken = net.createServer().listen(0, '127.0.0.1');
  t.after(() => taken.close());
  await once(taken, 'listening');
  await assert.rejects(start({ port: taken.address().port }), /did not start.*in use/);
});

test('disposal in a sandbox, as in Jest', () => {
  const source = fs.readFileSync(require.resolve('quiretest'), 'utf8');
  const sandbox = { require: createRequire(require.resolve('quiretest')), module: {} };
  assert.equal(vm.runInNewContext(`${source}; typeof Quire.prototype[Symbol.asyncDispose]`, sandbox), 'function');
});

test('a platform without a binary', () => {
  const { stderr } = runNode(`Object.defineProperty(process, 'arch', { value: 'mips' }); require('quiretest').start()`);
  assert.match(stderr, /no binary for \w+ on mips/);
});

test('binaries that do not serve', async (t) => {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'quiretest-'));
  t.after(() => {
    delete process.env.QUIRE_BINARY;
    fs.rmSync(directory, { recursive: true });
  });
  for (const [name, script, mode, message] of [
    ['forbidden', '', 0o644, /noexec/],
    ['other', 'echo hello', 0o755, /"hello" instead of the addresses/],
    ['silent', 'exec sleep 600', 0o755, /did not serve within/],
    ['talkative', 'seq 100000 >&2; exit 3', 0o755, /^QuireError: .{0,50}exit code 3.{0,33000}100000\n$/s],
  ]) {
    process.env.QUIRE_BINARY = path.join(directory, name);
    fs.writeFileSync(process.env.QUIRE_BINARY, `#!/bin/sh\n${script}\n`, { mode });
    await assert.rejects(start(name === 'silent' ? { startTimeoutMs: 100 } : {}), message);
  }
});

test('a death ends the wait of a test, and fails later calls', async () => {
  const { status, stderr } = runNode(`require('quiretest').start().then((q) => { process.kill(q.pid, 9); setTimeout(() => {}, 600000) })`);
  assert.equal(status, 1);
  assert.match(stderr, /the broker died \(SIGKILL\).*msg=serving/s);

  const deaths = [];
  const quire = await start({ onDeath: (error) => deaths.push(error) });
  process.kill(quire.pid, 'SIGKILL');
  await assert.rejects(quire.clearFaults(), /the broker died/);
  assert.equal(deaths.length, 1);
});

test('a broker that is not closed ends with its parent, and does not keep that alive', { timeout: 60_000 }, async () => {
  const { status, stdout } = runNode(`require('quiretest').start().then((q) => console.log(q.bootstrapServers))`);
  assert.equal(status, 0);
  const [host, port] = stdout.trim().split(':');
  const connection = net.connect(Number(port), host).resume();
  connection.on('error', (error) => assert.match(error.code, /ECONNREFUSED|ECONNRESET/));
  await new Promise((resolve) => connection.on('close', resolve));
});

test('the schema registry has TLS and logins, and keeps its schemas', async (t) => {
  const quire = await start({ tls: true, users: { app: 'secret' } });
  t.after(() => quire.close());
  const { host, auth, agent } = quire.schemaRegistryConfig();
  assert.deepEqual([quire.schemaRegistryUrl, quire.schemaRegistryUrls], [host, [host]]);
  /** @param {string} type */
  const register = async (type) => {
    const options = { method: 'POST', agent, auth: `${auth?.username}:${auth?.password}`, headers: { 'content-type': 'application/json' } };
    const request = https.request(`${host}/subjects/${type}/versions`, options).end(JSON.stringify({ schema: `"${type}"` }));
    return /** @type {{ id: number }} */ (await json((await once(request, 'response'))[0])).id;
  };
  assert.equal(await register('int'), 1);
  await quire.kill();
  await quire.reset({ data: true });
  assert.equal(await register('long'), 2);
});
