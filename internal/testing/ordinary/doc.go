// Package ordinary tests that ordinary life trips no guard, and is no worse for clients than on the previous release.
// make test SUITE=ordinary runs it, and README.md describes it.
//
// A seed draws a situation: the shape of a cluster, and a few parts, which are conditions, operations and clients.
// A run plays a situation with one binary, on real processes in a sandbox of package rig, and ends with a list of findings.
//
// Invariants:
//
//	I1. Nothing is broken in a situation, and its clients have their default timeouts and retries.
//	I2. Each part proves that it took effect. A run without that proof fails.
//	I3. A guard is excused only by a step that explains it, and not against another broker.
//	I4. A guard, a node's exit, a step that does not finish and a record lost with acks=all fail a situation, whatever the control does.
//	    A client's errors and gaps fail it if they are worse than the control's in each of several runs.
//	    The exceptions are the known failures, and a guard that an overloaded machine explains and a repeated run does not show.
//	I5. A situation that the host cannot run says what is missing. In CI that is a failure, unless it is listed.
package ordinary
