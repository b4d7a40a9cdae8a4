// Package cli declares the command tree. It maps a program name or first argument to a command, and derives help, links and shell
// completion from that tree. Each family of Quire's own commands is a package below this one, and package kafkatools has Kafka's
// tools. The tests here run several commands against a node.
//
//	I1  command packages do not import each other, except that kubernetes calls the functions of those that it automates
package cli
