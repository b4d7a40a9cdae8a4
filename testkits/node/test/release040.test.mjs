// The example of 0.4.0, which must keep working as it is.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Kafka, Partitioners, logLevel } from 'kafkajs';
import { start } from 'quiretest';

/**
 * @param {Kafka} kafka
 * @param {string[]} values
 * @param {import('kafkajs').ProducerConfig} [config]
 */
async function send(kafka, values, config) {
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, ...config });
  await producer.connect();
  try {
    for (const value of values) await producer.send({ topic: 'orders', messages: [{ value }] });
  } finally {
    await producer.disconnect();
  }
}

/**
 * @param {Kafka} kafka
 * @param {string} last
 * @returns {Promise<string[]>}
 */
async function readUntil(kafka, last) {
  const consumer = kafka.consumer({ groupId: 'billing', maxWaitTimeInMs: 100 });
  await consumer.connect();
  try {
    await consumer.subscribe({ topic: 'orders', fromBeginning: true });
    return await new Promise((resolve, reject) => {
      const values = [];
      const eachMessage = async ({ message }) => {
        values.push(String(message.value));
        if (values.includes(last)) resolve(values);
      };
      consumer.run({ eachMessage }).catch(reject);
    });
  } finally {
    await consumer.disconnect();
  }
}

test('a group reads an order', { timeout: 60_000 }, async (t) => {
  const quire = await start({ topics: { orders: 3 } });
  t.after(() => quire.close());
  const kafka = new Kafka({ brokers: quire.brokers, logLevel: logLevel.NOTHING });
  await send(kafka, ['tea']);
  assert.deepEqual(await readUntil(kafka, 'tea'), ['tea']);
});

for (const idempotent of [false, true]) {
  test(`a lost response, idempotent: ${idempotent}`, { timeout: 60_000 }, async (t) => {
    const quire = await start({ topics: { orders: 1 } });
    t.after(() => quire.close());
    const kafka = new Kafka({ brokers: quire.brokers, logLevel: logLevel.NOTHING });
    const lost = await quire.loseResponse({ topic: 'orders' });
    await send(kafka, ['tea', 'end'], { idempotent });
    assert.equal(await lost.hits(), 1);
    assert.deepEqual(await readUntil(kafka, 'end'), idempotent ? ['tea', 'end'] : ['tea', 'tea', 'end']);
  });
}
