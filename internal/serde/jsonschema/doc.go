// Package jsonschema implements package schema for JSON Schema, in the drafts 4, 6, 7, 2019-09 and 2020-12. A Checker checks records.
//
// Its verdicts are those of Confluent's registry, which compares the shapes of two schemas and not the sets of values that they
// allow. So it refuses some harmless changes, and ignores some keywords, such as format and if. Beside the invariants of package schema:
//
//	I1  Parse needs only JSON. The keywords are read on first use, and Validate reports what is wrong with them, and where
//	I2  a $ref leads only into the schema itself or into one of its references
//	I3  a comparison that ran out of steps or depth never reports that the schemas are compatible
//	I4  a comparison skips a pair of subschemas only where Confluent's registry would find nothing new in it
//	I5  a Checker resolves references by the same code as Validate, so it can use every valid schema
//	I6  a Checker passes a record if the validator of one of Confluent's serializers does. dialects.go has the exceptions
//	I7  a check takes bounded time and memory, and one that reaches a bound gives no verdict
//
// A loader turns the JSON into a graph of nodes, with a resolver for $ref. A comparison walks the writer's graph and the reader's
// together, and collects findings. explain.go puts those into words.
//
// A compiler turns the same JSON into a graph of rules. A check walks that graph and a record's tokens together, and returns the first
// fault. mismatch.go puts that into words.
//
// A pattern is translated for each dialect, and runs on Go's linear-time engine if that can express it, or else on a backtracking one. Each
// interval between two readings of the clock counts only up to a cap, so one stall of the process makes no check reach its bound.
package jsonschema
