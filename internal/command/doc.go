// Package command has what all commands share: their environment, their exit codes, their output, and the rules by which
// Quire's own commands use spf13/cobra. Such a command is a function that takes an Env and returns a *cobra.Command. It declares
// the flags and the arguments, and its RunE returns an error that Report prints. One of Kafka's tools is a Func with its own
// parser. Every command keeps these invariants:
//
//	I1  it uses only the streams in its Env, and never ends the process itself
//	I2  a kafka-* command prints what Kafka's prints, on the same stream, except for stack traces
//	I3  it starts no work before its command line is accepted, and stops all that it started
//	I4  its declaration is cheap and touches no file or stream, because every run declares all commands
package command
