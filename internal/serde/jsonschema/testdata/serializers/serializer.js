// JavaScript's side of record.py.
const readline = require('node:readline');
const { JsonSerializer, SchemaRegistryClient, SerdeType } = require('@confluentinc/schemaregistry');
const { z } = require('zod');

const ID_BYTES = 5;
// By default, Ajv refuses a schema with a format or an unknown keyword. Its check of each schema takes most of the time.
const AJV = { strict: false, logger: false, validateSchema: false };

function printSchemas() {
  const tree = z.lazy(() => z.union([z.number(), z.object({ of: z.array(tree), op: z.literal('add') }), z.object({ of: tree })]));
  const texts = z.object({
    file: z.base64(), email: z.email(), id: z.uuid(), at: z.iso.datetime(), day: z.iso.date(), took: z.iso.duration(), ip: z.ipv4(),
    host: z.hostname(), face: z.emoji(), word: z.string().regex(/^\w+$/), name: z.string().regex(/^\p{Lu}\p{Ll}*$/u).min(2),
  }).partial();
  const order = z.object({
    id: z.int(), total: z.number().positive().multipleOf(0.1), note: z.string().nullable(), state: z.enum(['NEW', 'SENT']).default('NEW'),
    at: z.tuple([z.number(), z.number()]), tags: z.record(z.string(), z.boolean()).optional(),
    pet: z.discriminatedUnion('kind', [z.object({ kind: z.literal('cat') }), z.object({ kind: z.literal('dog'), age: z.int32() })]),
  });
  for (const target of ['draft-2020-12', 'draft-7', 'openapi-3.0']) {
    for (const model of [texts, order, z.object({ tree })]) console.log(JSON.stringify(z.toJSONSchema(model, { target })));
  }
}

async function printWritten() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const { schema, records } = JSON.parse(line);
    const client = SchemaRegistryClient.newClient({ baseURLs: ['mock://'] });
    await client.register('t-value', { schemaType: 'JSON', schema }, false);
    const options = { useLatestVersion: true, validate: true, subjectNameStrategyType: 'TOPIC', ...AJV };
    const serializer = new JsonSerializer(client, SerdeType.VALUE, options);
    const written = [];
    for (const record of records) {
      try {
        written.push((await serializer.serialize('t', JSON.parse(record))).subarray(ID_BYTES).toString());
      } catch (error) {
        if (!/^(Invalid message|message is empty)/.test(error.message)) break; // it cannot use the schema
      }
    }
    console.log(JSON.stringify(written));
  }
}

if (process.argv[2] === 'schemas') printSchemas(); else printWritten();
