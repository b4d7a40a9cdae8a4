// Package protoschema implements package schema for Protobuf, with the results of Confluent's registry. That registry applies few
// of protoc's rules, so this package uses only the grammar of the protocompile library, and not its checks. A schema is the text of
// a .proto file, or a FileDescriptorProto in base 64, which the serializers for Python, Go and .NET send.
// Package serde reads the schemas for decoding through ReadFile, so both accept the same language.
//
// The invariants of package schema hold, and also:
//
//	I1  a schema means what its Canonical text means: Parse turns a descriptor into that text before it does anything else
//	I2  printing keeps the order of messages, also when it normalizes, because a record names its message by position
//	I3  an import is a reference or a built-in file, and is never looked for anywhere else
//	I4  no text reaches the parser before CheckCost has accepted it
package protoschema
