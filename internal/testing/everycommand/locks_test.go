//go:build !synctests

package everycommand

// franzGoLocksWork is false, because franz-go's producers and group members hold a sync.Mutex across requests. A goroutine that
// waits for it stops the simulated clock. The tag synctests replaces those mutexes.
const franzGoLocksWork = false
