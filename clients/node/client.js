// The driver of kafkajs. ../README.md describes its commands.
const { createHash, randomUUID } = require('crypto')
const { Kafka, CompressionTypes, CompressionCodecs, logLevel } = require('kafkajs')
CompressionCodecs[CompressionTypes.Snappy] = require('kafkajs-snappy')

const [verb, bootstrap, topic, settingsText, count] = process.argv.slice(2)
const settings = JSON.parse(settingsText)
const logCreator = () => entry => console.error(JSON.stringify(entry.log))
const kafka = new Kafka({ clientId: 'kafkajs', brokers: bootstrap.split(','), connectionTimeout: 10000, logLevel: logLevel.ERROR, logCreator })
const bytes = s => (s === null ? null : Buffer.from(s, 'base64'))
const text = b => (b === null || b === undefined ? null : Buffer.from(b).toString('base64'))

async function produce() {
  const records = JSON.parse(require('fs').readFileSync(0))
  const codec = settings['compression.type']
  const producer = kafka.producer({ idempotent: codec === 'none' })
  await producer.connect()
  const headers = list => list.reduce((h, [n, v]) => {
    h[n] = n in h ? [].concat(h[n], bytes(v)) : bytes(v)
    return h
  }, {})
  // kafkajs makes one batch for each partition of a call.
  while (records.length > 0) {
    const messages = []
    for (let size = 0; records.length > 0 && size < (settings['batch.size'] ?? Infinity); ) {
      const r = records.shift()
      messages.push({ key: bytes(r.key), value: bytes(r.value), headers: headers(r.headers), partition: r.partition })
      size += r.value?.length ?? 0
    }
    const compression = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP, snappy: CompressionTypes.Snappy }[codec]
    await producer.send({ topic, compression, messages })
  }
  await producer.disconnect()
}

async function consume() {
  const consumer = kafka.consumer({
    groupId: randomUUID(),
    maxBytes: settings['fetch.max.bytes'],
    maxBytesPerPartition: settings['max.partition.fetch.bytes'],
    minBytes: settings['fetch.min.bytes'],
    maxWaitTimeInMs: settings['fetch.max.wait.ms'],
    readUncommitted: settings['isolation.level'] === 'read_uncommitted',
    retry: { retries: 10 }, // the first group waits for the offsets topic
  })
  // kafkajs restarts if its coordinator is still loading. After it has joined, a restart would hide an error.
  let joined = false
  consumer.on(consumer.events.GROUP_JOIN, () => { joined = true })
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    if (joined || !payload.restart) fail(payload.error)
  })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  let left = Number(count)
  const eachMessage = async ({ partition, message }) => {
    const headers = Object.entries(message.headers).flatMap(([name, values]) => [values].flat().map(value => [name, text(value)]))
    const digest = message.value === null ? null : createHash('md5').update(message.value).digest('hex')
    const line = JSON.stringify({ partition, offset: Number(message.offset), key: text(message.key), digest, headers })
    await new Promise(resolve => process.stdout.write(line + '\n', resolve))
    if (--left === 0) process.exit(0) // disconnect would wait for the next fetch
  }
  await consumer.run({ autoCommit: false, eachMessage })
}

function fail(error) {
  console.error(error)
  process.exit(1)
}

;(verb === 'produce' ? produce() : consume()).catch(fail)
