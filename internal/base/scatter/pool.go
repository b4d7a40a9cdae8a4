package scatter

import (
	"sync"
	"sync/atomic"
)

// A Pool bounds the goroutines that all its callers start together. The zero value is ready for use.
type Pool struct{ running atomic.Int64 }

// Run runs tasks side by side, and returns when all have ended. It starts a goroutine for a task while the pool has fewer than atOnce-1,
// and otherwise runs the task itself. Each task must bound its own time. keeps I2
func (p *Pool) Run(atOnce int, tasks []func()) {
	var started sync.WaitGroup
	defer started.Wait()
	for _, task := range tasks {
		if p.running.Add(1) < int64(atOnce) {
			started.Go(func() {
				defer p.running.Add(-1)
				task()
			})
			continue
		}
		p.running.Add(-1)
		task()
	}
}
