// Package simulation tests whole clusters. Its tests run the production nodes on an in-memory file
// system, an in-memory network and the fake clock of testing/synctest.
//
// A seed fixes the topology, the faults, packet delays, election timeouts and what a power cut loses. It does not fix
// how Go schedules goroutines, so a failing seed may need several runs (-count) to fail again. A pause freezes a
// node's network traffic, but not its timers. Add -tags invariants to these commands for the checks inside the nodes.
//
//	go test ./internal/testing/simulation -run Seeds -seeds 2000
//	go test ./internal/testing/simulation -run Seeds -first 17 -seeds 1 -count 20
//
// simulationMutations in the root package lists the rules whose removal the seeds must notice. See docs/testing.md.
package simulation
