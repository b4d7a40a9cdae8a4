// Package onethread is imported by tests that run whole clusters in synctest bubbles. Under the race detector it sets GOMAXPROCS to 1.
//
// All timers of a bubble share one state of the detector, which aborts when two threads use it at once (golang/go#78156).
// The detector finds races on one thread too.
package onethread
