// Writes and reads a record on Testcontainers' Kafka container.
const assert = require("node:assert");
const { KafkaContainer } = require("@testcontainers/kafka");
const { Kafka, logLevel } = require("kafkajs");

async function main() {
  const container = await new KafkaContainer("quire:8.0.0").withKraft().start();
  const kafka = new Kafka({ brokers: [`${container.getHost()}:${container.getMappedPort(9093)}`], logLevel: logLevel.NOTHING });
  const [producer, consumer] = [kafka.producer(), kafka.consumer({ groupId: "g", maxWaitTimeInMs: 100 })];
  await Promise.all([producer.connect(), consumer.connect()]);
  await producer.send({ topic: "t", messages: [{ value: "a record" }] });
  await consumer.subscribe({ topic: "t", fromBeginning: true });
  const read = await new Promise((resolve, reject) => consumer.run({ eachMessage: async (m) => resolve(m.message.value) }).catch(reject));
  assert.equal(read.toString(), "a record");
  await Promise.all([producer.disconnect(), consumer.disconnect()]);
  await container.stop();
  console.log("ok   node KRaft");
}

setTimeout(() => assert.fail("no record within three minutes"), 180_000).unref();
main();
