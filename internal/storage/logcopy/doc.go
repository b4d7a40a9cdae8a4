// Package logcopy copies a log to another directory while the log stays in use, and then switches the log to the copy.
// Package logdir names and renames the directories.
//
//	I1  every file of the copy is fsynced before Finish switches to it
//	I2  after a truncation of the log, the copy starts over
//	I3  appends are blocked only while Finish copies what the last pass of CatchUp left
package logcopy
