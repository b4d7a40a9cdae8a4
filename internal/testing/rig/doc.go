// Package rig runs the real processes of tests and benchmarks. [Launch] starts one, on any system and without root.
//
// The rest puts processes on hosts, links and disks with real limits, and watches real clients. It needs Linux and root.
//
// A test calls [StartSandbox], which runs a copy of the test program. That copy calls [Enter], and gets a [Rig].
// The methods of a Rig fail the copy's test if the machine does not do what they ask.
// [MountVolume] needs no Rig, and removes its mounts in the test's cleanup.
//
// Invariants:
//
//	I1. A sandbox has its own network, mounts and process ids. It reaches no other host, and all that it has started ends with it.
//	I2. Cgroups lie outside the sandbox, so the cleanup of its test removes them, also after an interrupt.
//	I3. Each limit can show that it had an effect.
//	I4. A launched process has ended before the cleanups that were registered earlier run, such as the removal of its files.
package rig
