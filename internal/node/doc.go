// Package node wires a broker and a controller together, starts them in order and stops them.
//
// One goroutine starts a node, waits, and unwinds it. The start is the list of steps in startParts. Each builds a value from earlier ones:
//
//	ports           the listeners, with their TLS and SASL settings
//	store           the node's identity, its locked directories and its copy of the metadata log
//	shared          its network, its place in the quorum, its ACLs and its quotas
//	controllerRole  the controller and its listeners
//	member          the way to the active controller
//	session         the broker's registration, its image and its way to other brokers
//	replicaSet      the logs and replicas of its partitions
//	brokerRole      the coordinators and the background work
//	services        the handlers of Kafka's APIs, the admin routes, the console and the schema registry
//
// A step adds a part to the node's lifetime for each thing that has to be stopped. A stop unwinds the parts that exist by then, so a stop
// during the start runs the same code as any other.
//
//	I1  a listener accepts connections only after every partition that this node leads can take a produce request;
//	    that request may have to open a deferred log
//	I2  Close returns after everything that was acknowledged is on disk, and no goroutine is left
//	I3  other packages read metadata through session.image, and a broker reaches the controller through controller.Client
//	I4  only the node's goroutine starts and stops parts. Others give it a stopCause, and the first one decides how the node stops
//	I5  the value of a step is complete, and has no way to that of a later step. The one exception is lateServices
//	I6  a stop is marked as clean only if the controller knows what the start has found, or if the last stop was clean and the start
//	    has found no loss
//
// Request handlers are in package api, HTTP routes in package admin.
//
// A signal, Close and a decommission hand the node's work over, and close its logs. A replaced quorum only closes the logs. A fatal error,
// Abort and a failed start close them only if the broker has not registered yet, and its last stop was clean.
package node
