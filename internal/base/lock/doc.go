// Package lock provides the mutexes of a node. In a release build they are those of package sync.
//
// The simulated clock of testing/synctest stands still while a goroutine waits for a sync.Mutex. If the holder is in a
// simulated slow fsync or network round trip, it never wakes. With the build tag "invariants" the mutexes therefore
// wait on a sync.Cond, which lets the clock advance. That orders readers for the race detector, and so hides a write under
// a read lock. With QUIRE_INVARIANTS=off, such a build uses the mutexes of package sync again.
//
// A mutex in a package-level variable must be a sync.Mutex, because simulations that run in parallel share it.
//
// A Brief is a mutex that must not be held during an fsync. Package vfs calls CheckFsync, which fails a test that does so.
//
// Rounds lets callers share a refresh. None of them is served by one that began before its call.
package lock
