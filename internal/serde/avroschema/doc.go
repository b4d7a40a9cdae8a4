// Package avroschema parses, prints and compares Avro schemas. It implements package schema, whose invariants I1 to I5 it keeps, and
// it gives package serde the types by which that decodes and encodes.
//
//	I6  there is one parser. It accepts what an older registry or a deserializer accepts, and notes the rest for Validate
//	I7  a printed text defines each named type once, at its first use. So it grows with the sources, and never exponentially
//	I8  Compare lists the faults of a pair of named types once for each Code, however many paths lead to the pair
//
// Where Confluent's registry departs from Avro's specification, the registry decides. Compare ignores logical types.
package avroschema
