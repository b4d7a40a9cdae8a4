// Package simulation tests whole clusters. Its tests run the production nodes on an in-memory file
// system, an in-memory network and the fake clock of testing/synctest.
//
// A seed fixes the topology, the faults, packet delays, election timeouts and what a power cut loses. It does not fix
// how Go schedules goroutines, so a failing seed may need several runs (-count) to fail again. A pause freezes a
// node's network traffic, but not its timers. docs/contributors/testing.md has the commands.
//
// simulationMutations in package overlay lists the rules whose removal the seeds must notice.
package simulation
