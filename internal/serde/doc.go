// Package serde decodes the keys and values of records into JSON, filters them by field, and encodes JSON by a registered schema.
// The web console and the commands share it. It reads Avro, Protobuf and JSON Schema through a Confluent-compatible schema registry.
// Without a registry it reads raw Protobuf, MessagePack, numbers and Kafka's internal topics. Decoding accepts whatever common
// serializers write. Encoding refuses a value that the schema would change. A Validator checks records for the broker.
// A TypedReader decodes values into the types that the columns of a table have.
//
//	I1  a Decoded has valid JSON or none. If it has none although a format was expected, it has an error
//	I2  decoding and validation take bounded time and memory, whatever the bytes and the schema are
//	I3  only the configured registry is contacted: no record, schema or response can make the package open another address or a file
//	I4  lookups are cached, and those that fail are rate-limited, so records with random schema ids do not flood the registry
//	I5  if the registry has a record's schema and it cannot be used, the record's format is not guessed
//	I6  neither the result of a Redaction nor its error has a byte of a field that it drops or replaces
//	I7  a Typed has every part of its value exactly, or else a Loss
//
// A Registry runs one goroutine for each schema that it is loading, for at most ten seconds.
package serde
