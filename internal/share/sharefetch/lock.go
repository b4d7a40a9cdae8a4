package sharefetch

// A longLock is a mutex that may be held during a request to another broker. It is a channel because the simulated clock of
// testing/synctest stands still while a goroutine waits for a sync.Mutex.
type longLock chan struct{}

func newLongLock() longLock { return make(longLock, 1) }
func (l longLock) Lock()    { l <- struct{}{} }
func (l longLock) Unlock()  { <-l }
