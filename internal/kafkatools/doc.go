// Package kafkatools lists the kafka-* tools. Each family of tools is a package below this one. The tests that run them against a
// node are in package cli.
//
//	I1  families of tools do not import each other
//	I2  nothing outside this subsystem imports javacompat: a tool turns a Go error into Java's exception when it wraps or prints it
package kafkatools
