import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { after, afterEach, before, describe, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { Kafka, Partitioners, logLevel } from 'kafkajs';
import { start } from 'quiretest';

/**
 * @param {Kafka} kafka
 * @param {string} topic
 * @param {string[]} values
 * @param {import('kafkajs').ProducerConfig} [config]
 */
async function send(kafka, topic, values, config) {
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, ...config });
  await producer.connect();
  try {
    for (const value of values) await producer.send({ topic, messages: [{ value }] });
  } finally {
    await producer.disconnect();
  }
}

/**
 * @param {import('quiretest').Quire} quire
 * @param {object} [config]
 */
const connect = (quire, config) => new Kafka({ ...quire.kafkaJSConfig(), logLevel: logLevel.NOTHING, ...config });

/** @param {import('quiretest').StoredRecord[]} records */
const valuesOf = (records) => records.map((record) => String(record.value));

for (const idempotent of [false, true]) {
  test(`a lost response, idempotent: ${idempotent}`, { timeout: 60_000 }, async (t) => {
    const quire = await start({ topics: { orders: 1 } });
    t.after(() => quire.close());
    const lost = await quire.loseResponse({ topic: 'orders' });
    await send(new Kafka({ brokers: quire.brokers, logLevel: logLevel.NOTHING }), 'orders', ['tea'], { idempotent });
    assert.equal(await lost.hits(), 1);
    assert.deepEqual(valuesOf(await quire.records('orders')), idempotent ? ['tea'] : ['tea', 'tea']);
  });
}

test('an ACL refuses a topic', { timeout: 60_000 }, async (t) => {
  const acls = [{ user: 'shop', operations: 'producer', topic: 'orders' }];
  const quire = await start({ topics: { orders: 1, salaries: 1 }, tls: true, users: { shop: 'secret' }, acls });
  t.after(() => quire.close());
  const kafka = new Kafka({ ...quire.kafkaJSConfig('shop'), logLevel: logLevel.NOTHING });
  await send(kafka, 'orders', ['tea']);
  await assert.rejects(send(kafka, 'salaries', ['more']), /Topic authorization failed/);
});

test('a commit on revocation prevents duplicates', { timeout: 60_000 }, async (t) => {
  const quire = await start({ topics: { orders: 1 } });
  const kafka = connect(quire);
  const consumer = kafka.consumer({ groupId: 'billing', heartbeatInterval: 100, maxWaitTimeInMs: 100 });
  t.after(async () => {
    await consumer.disconnect();
    await quire.close();
  });
  const received = new PassThrough({ objectMode: true });
  const orders = received[Symbol.asyncIterator]();

  // KafkaJS has no revoke callback. A handler learns of a rebalance from its heartbeat, and can still commit then.
  const eachBatch = async ({ batch, heartbeat }) => {
    for (const message of batch.messages) received.write(String(message.value));
    try {
      while (batch.firstOffset() === '0') await setTimeout(20).then(heartbeat); // it is busy until the rebalance
    } catch (error) {
      await consumer.commitOffsets([{ topic: 'orders', partition: 0, offset: String(Number(batch.lastOffset()) + 1) }]);
      throw error;
    }
  };
  await consumer.connect();
  await consumer.subscribe({ topic: 'orders', fromBeginning: true });
  await consumer.run({ autoCommit: false, eachBatchAutoResolve: false, eachBatch });

  await send(kafka, 'orders', ['tea']);
  assert.equal((await orders.next()).value, 'tea');
  await quire.rebalance('billing');
  await quire.waitForGroup('billing');
  await send(kafka, 'orders', ['milk']);
  assert.equal((await orders.next()).value, 'milk');
});

describe('a shared broker', { timeout: 60_000 }, () => {
  let quire;
  before(async () => (quire = await start({ topics: { orders: 1 } })));
  afterEach(() => quire.reset());
  after(() => quire.close());

  test('an outage', async () => {
    await quire.kill(await quire.leader('orders'));
    await assert.rejects(send(connect(quire, { retry: { retries: 0 } }), 'orders', ['tea']), /Connection error/);
  });

  test('an order', async () => {
    await send(connect(quire), 'orders', ['milk']);
    assert.deepEqual(valuesOf(await quire.records('orders')), ['milk']);
  });
});
