// Package command defines what a command is: its environment, its exit codes, and the flag parsing of Quire's own
// commands. Every command keeps these invariants:
//
//	I1  it uses only the streams in its Env, and ends by returning its exit code
//	I2  a kafka-* command prints what Kafka's prints, on the same stream, except for stack traces
//	I3  it starts no work before its command line is accepted, and stops all that it started
package command
