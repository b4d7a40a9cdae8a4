package sharefetch

// A longLock is a mutex that may be held during a request to another broker. It is a channel in release builds too,
// because users of quiretest delay such requests on the clock of testing/synctest, which a waiting sync.Mutex stops.
type longLock chan struct{}

func newLongLock() longLock { return make(longLock, 1) }
func (l longLock) Lock()    { l <- struct{}{} }
func (l longLock) Unlock()  { <-l }
