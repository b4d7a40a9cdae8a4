// Package lock provides the mutexes of a node. In a release build they are those of package sync.
//
// The simulated clock of testing/synctest stands still while a goroutine waits for a sync.Mutex. If the holder is in a
// simulated slow fsync or network round trip, it never wakes. With the build tag "invariants" the mutexes therefore
// wait on a sync.Cond, which lets the clock advance.
//
// A mutex in a package-level variable must be a sync.Mutex, because simulations that run in parallel share it.
package lock
