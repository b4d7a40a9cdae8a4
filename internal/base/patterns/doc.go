// Package patterns matches the regular expressions of JSON Schema as Java, JavaScript and Python do. The three read one pattern
// in different ways: \d has only ten digits in Java and all of Unicode's in Python, and only Java nests character classes.
//
// A translator rewrites a pattern once for each dialect, with every character class spelt out. Each distinct result is a reading.
//
//	I1  Pattern.InSome is true if a dialect finds the pattern, and Pattern.InAll is false if one does not
//	I2  a reading runs on Go's linear engine, unless it needs lookaround, a back reference, an atomic group or a very large repetition
//	I3  all matches of one Clock take bounded time and memory, and one stall of the process does not use that time up
//	I4  a pattern that no dialect can read, or that names a class that this package lacks, is InSome and not InAll for every text
//
// Java reads the patterns of settings with the same translator, and refuses what I4 lets pass.
//
// The registry's comparison of schemas does not use this package, because its verdicts are those of Confluent's registry.
package patterns
