// Package orderedjson reads JSON into a tree that keeps the order of an object's members, and prints it as Confluent's registry does.
//
//	I1  members stay in the order of the text. A repeated name keeps its first place and its last value
//	I2  parsing what String printed, with the same Options, gives the same tree
//	I3  no parsed tree is deeper than DepthMax, so a caller may walk it recursively
package orderedjson
