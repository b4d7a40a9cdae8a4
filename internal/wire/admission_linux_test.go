package wire

import (
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

func TestAdmissionFollowsTheDescriptorLimit(t *testing.T) {
	guardtest.Expect(t, guard.ConnectionLimit)
	s := &Server{admission: newAdmission(), conns: map[*Conn]struct{}{}}
	for range 200 {
		s.conns[new(Conn)] = struct{}{}
	}
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	for _, files := range []uint64{256, limit.Cur} {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: files, Max: limit.Max}); err != nil {
			t.Fatal(err)
		}
		if got := s.hasSlot("PLAINTEXT"); got != (files > 256) {
			t.Errorf("with 200 connections and a limit of %d: hasSlot = %v", files, got)
		}
	}
}
