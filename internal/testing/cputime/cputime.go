//go:build unix

// Package cputime measures the CPU time of a benchmark, which other work on the machine does not change.
package cputime

import (
	"syscall"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

// Used returns the user and system time of this process so far.
func Used(b *testing.B) time.Duration {
	var u syscall.Rusage
	must.Succeed(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// Start returns a function that reports the CPU time per operation since this call, and the operations per second.
func Start(b *testing.B) (report func(*testing.B)) {
	began := Used(b)
	return func(b *testing.B) {
		b.ReportMetric(float64(Used(b)-began)/float64(b.N), "cpu-ns/op")
		b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "op/s")
	}
}
