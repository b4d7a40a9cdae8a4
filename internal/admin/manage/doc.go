// Package manage has the logic that the commands and the web console share: operations of the balancer, users, ACLs, quotas,
// configs with units, and offset resets. It turns what an operator asks for into Kafka's requests, or explains why it cannot.
//
//	I1  it opens no connection: the caller sends the requests or supplies the client, so the ACLs of the caller's user apply
//	I2  an operation starts and ends by one change of the balancer's state, which can be repeated
//	I3  no request and no error contains a password
//
// The package runs no goroutines. Flags, prompts and pages are not known here.
package manage
