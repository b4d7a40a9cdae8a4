// Package assignment holds the sets of partitions that the coordinator assigns to members of consumer and share groups, and the
// input and output of their assignors.
//
//	I1  a Set is sorted by topic id and partition number, and has no duplicate and no empty topic
//	I2  a Set never changes once it is built, so groups and drafts may share it
//
// Groups and their records are not known here.
package assignment
