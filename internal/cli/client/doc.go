// Package client builds admin clients, producers and consumers from Java client properties, on top of franz-go. It also
// queries a node's admin routes, over HTTP or through a broker's Kafka listener.
//
//	I1  config providers are resolved before a connection is configured
//	I2  errors carry the exception that Java's client would throw, and never a password
//	I3  a Producer or Consumer continues when its topic is deleted and recreated
//	I4  the properties of a profile are used only with the addresses that it was saved with
package client
