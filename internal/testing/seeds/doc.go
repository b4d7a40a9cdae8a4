// Package seeds chooses the seeds of a random test, and fails the test if its histories reach too little or are excused too often.
// A test that imports it takes the flags -first and -seeds.
//
// Invariants:
//
//	I1. CI and the long tests run every seed that has ever failed.
//	I2. Whatever a Tally counts has a floor or a ceiling.
//	I3. A bound fails only if chance is unlikely to explain the count, whatever the number of seeds. No bound applies to a single seed.
package seeds
