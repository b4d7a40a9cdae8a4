// Package calls carries HTTP-like requests over Kafka's listeners, in the one private request private.AdminKey. The start of a call's
// target chooses its service: the console's API, the schema registry, one of Kafka's own APIs, or else the admin routes.
//
//	request   TARGET [ "\n" JSON of the method and the caller "\n" BODY ]     without the rest, it is a GET
//	response  a two-byte HTTP status, and the body
//
//	I1  a call names a caller only if it comes from a node: over the inter-broker listener, with the permission of routeacl.Relay
//	I2  a call without a caller acts as the principal of its connection, and reaches only the services that are open to clients
//	I3  no call reaches a node in a form of which that node would ignore a part
//
// 0.8.0 has three further keys for the console and the registry. release080.go translates them, so that a cluster upgrades node by node.
package calls
