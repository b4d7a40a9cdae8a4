// Package repair is `quire repair`, for the damage that keeps a node or a partition from starting and that no other node can make up for.
//
//	I1  it changes only stopped nodes, only files that are missing or malformed, and only after it has shown all changes
//	I2  it deletes nothing: what it cuts off a metadata log is kept beside it, and is recorded as a loss
package repair
