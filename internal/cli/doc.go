// Package cli declares the command tree. It maps the name of a link to one of Kafka's tools. For all else cobra finds the command,
// prints the help, and lists the words for shell completion. Each family of Quire's own commands is a package below this one, and
// package kafkatools has Kafka's tools. The tests here run several commands against a node.
//
//	I1  command packages do not import each other, except that kubernetes calls the functions of those that it automates
package cli
