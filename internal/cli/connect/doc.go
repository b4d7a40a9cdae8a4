// Package connect finds the cluster of one of Quire's own commands, by flags, variables and profiles. It connects, and explains a
// failure to do so. It also queries a node's admin routes, over HTTP or through a broker's Kafka listener.
//
//	I1  the properties of a profile are used only with the addresses that it was saved with
//	I2  a command has one deadline, which begins before it connects; if it fails after a wait, its error names the sick brokers
//
// A signal keeps its default action. Only a command that has something to finish, such as a commit of offsets, cancels its context instead.
package connect
