// @kafkajs/confluent-schema-registry: registry.js write URL ROUND prints each format's encoded record, with schemas that are new
// in that round. registry.js read URL decodes such a list from standard input. Records are in base64.
const { SchemaRegistry, SchemaType } = require('@kafkajs/confluent-schema-registry')

const [verb, host, round] = process.argv.slice(2)
const registry = new SchemaRegistry({ host, retry: { retries: 20, maxRetryTimeInSecs: 1 } })
const record = (name, fields) => JSON.stringify({ type: 'record', namespace: 'js', name, fields })

// Each format has the name of a reference, its schema, and a schema that uses it.
const formats = {
  [SchemaType.AVRO]: [
    'js.Address',
    record('Address', [{ name: 'city', type: 'string' }]),
    record(`Order${round}`, [{ name: 'round', type: 'int' }, { name: 'to', type: 'js.Address' }]),
  ],
  [SchemaType.PROTOBUF]: [
    'address.proto',
    'syntax = "proto3"; package js; message Address { string city = 1; }',
    `syntax = "proto3"; package js; import "address.proto"; message Order${round} { int32 round = 1; js.Address to = 2; }`,
  ],
  [SchemaType.JSON]: [
    'urn:js:address',
    JSON.stringify({ $id: 'urn:js:address', type: 'object', required: ['city'], properties: { city: { type: 'string' } } }),
    JSON.stringify({ title: `Order${round}`, type: 'object', properties: { round: { type: 'integer' }, to: { $ref: 'urn:js:address' } } }),
  ],
}

async function write() {
  const encoded = []
  for (const [type, [name, address, schema]] of Object.entries(formats)) {
    const subject = `js-${type}-address`
    await registry.register({ type, schema: address }, { subject })
    const { id } = await registry.register({ type, schema, references: [{ name, subject, version: 1 }] }, { subject: 'kafkajs-value', compatibility: 'NONE' })
    encoded.push((await registry.encode(id, { round: Number(round), to: { city: 'Zürich' } })).toString('base64'))
  }
  return encoded
}

async function read() {
  const values = []
  for (const text of JSON.parse(require('fs').readFileSync(0))) values.push(await registry.decode(Buffer.from(text, 'base64')))
  return values
}

(verb === 'write' ? write() : read()).then(result => console.log(JSON.stringify(result)), error => {
  console.error(error)
  process.exit(1)
})
