package demo

import (
	"log/slog"
	"testing"
	"testing/synctest"
)

func TestCloseDoesNotWaitForAStuckClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &Demo{log: slog.New(slog.DiscardHandler), stop: func() {}}
		d.running.Go(func() { <-t.Context().Done() })
		d.Close()
	})
}
