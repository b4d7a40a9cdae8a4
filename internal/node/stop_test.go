package node

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestASecondStopWaitsForTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, began := &Node{stopped: make(chan struct{})}, time.Now()
		go n.stopOnce(func() { time.Sleep(time.Second) })
		synctest.Wait()
		if n.stopOnce(func() { t.Error("both stops ran") }); time.Since(began) != time.Second {
			t.Errorf("the second stop returned after %v", time.Since(began))
		}
	})
}
