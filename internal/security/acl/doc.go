// Package acl decides what a principal may do, as Kafka's StandardAuthorizer does, from the ACLs in the metadata image.
//
//	I1  a super user may do everything; otherwise a DENY for the user or for one of its groups wins over every ALLOW. If
//	    the user's groups are unknown, so does the DENY of any group
//	I2  until the node has caught up with the metadata log, only super users are allowed anything
//	I3  a decision depends on the resource's name, never on whether the resource exists, except by I5
//	I4  the cost of a decision does not grow with the ACLs of other resources or principals
//	I5  Read on a topic also needs Read on each topic whose records it has as dead letters
//
// A Session without an Authorizer allows everything. The package does no I/O.
package acl
