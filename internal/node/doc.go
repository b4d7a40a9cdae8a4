// Package node wires the parts of one node together, starts them in order and stops them.
//
//	I1  a listener accepts connections only after every partition that this node leads can take a produce request;
//	    that request may have to open a deferred log
//	I2  Close returns after everything that was acknowledged is on disk, and no goroutine is left
//	I3  other packages read metadata through Node.image, and a broker reaches the controller through controller.Client
//
// Request handlers are in package api, HTTP routes in package admin.
package node
