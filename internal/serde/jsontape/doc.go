// Package jsontape reads a JSON text into one flat list of tokens that point into the text. A Tape that is used again allocates nothing.
// Package orderedjson builds a tree instead, which is too slow for each record of a topic.
// The parser is our own, because filling the tape from a jsontext.Decoder took 1.9 times the instructions, for 107 bytes as for 65 kB.
//
//	I1  Parse takes what encoding/json takes, and NaN, Infinity and -Infinity, which Python's json module writes
//	I2  of the members of an object that have the same name, only the last is visible
//	I3  no parsed text is deeper than DepthMax, so a caller may walk it recursively
//	I4  parsing takes linear time but for sorting an object's names, and at most MemoryBytes
package jsontape
