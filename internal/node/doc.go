// Package node wires a broker and a controller together, starts them in order and stops them.
//
// A Node only orders its parts. Each part is a type that owns its state, and has no way back to the Node:
//
//	brokerRole      replicas, coordinators, background work and the broker listeners
//	controllerRole  the controller and its listeners
//	httpServers     the admin routes and the web console
//	dataDirs        formatting and checking the directories, before anything runs
//
// They build on what every node has, which the type shared lists: its identity and lifetime (process), its settings (configuration),
// its listeners and dialers (network), its ACLs and quotas (access), its metadata log (metadataQuorum), and its log directories.
//
//	I1  a listener accepts connections only after every partition that this node leads can take a produce request;
//	    that request may have to open a deferred log
//	I2  Close returns after everything that was acknowledged is on disk, and no goroutine is left
//	I3  other packages read metadata through brokerRole.image, and a broker reaches the controller through controller.Client
//
// Request handlers are in package api, HTTP routes in package admin.
package node
