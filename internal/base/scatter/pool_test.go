package scatter

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// keeps I2
func TestAPoolIsBoundedAndMakesNoCallerWaitForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pool Pool
		timeOf := func(tasks int) time.Duration {
			began := time.Now()
			pool.Run(10, slices.Repeat([]func(){func() { time.Sleep(time.Second) }}, tasks))
			return time.Since(began)
		}
		if ten, eleven := timeOf(10), timeOf(11); ten != time.Second || eleven != 2*time.Second {
			t.Errorf("10 tasks of a second took %v, and 11 took %v", ten, eleven)
		}
		hung := make(chan struct{})
		defer close(hung)
		go pool.Run(10, slices.Repeat([]func(){func() { <-hung }}, 20))
		synctest.Wait()
		if took := timeOf(3); took != 3*time.Second {
			t.Errorf("beside a caller that has all goroutines, 3 tasks took %v", took)
		}
	})
}
