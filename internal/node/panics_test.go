package node

import (
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

func TestOnlyAPanicOutsideStateIsSurvived(t *testing.T) {
	survives := func(panics func()) (ok bool) {
		defer func() {
			if recover() == nil {
				t.Error("it did not panic")
			}
			ok = panicLeftNoState()
		}()
		panics()
		return false
	}
	if !survives(func() { t.Log(record.Batch{}.LastOffset()) }) {
		t.Error("a panic while a request is decoded ends the node")
	}
	if survives(func() { t.Log((*storage.Log)(nil).Flush()) }) {
		t.Error("the node goes on after a panic inside a log")
	}
}
