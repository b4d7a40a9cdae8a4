//go:build unix

package liveness

import (
	"syscall"

	"github.com/quire-log/quire/internal/cluster/fitness"
)

// ProcessWork returns the CPU time and the disk reads of this process.
func ProcessWork() (fitness.Work, error) {
	const blockBytes = 512
	var u syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	micros := (u.Utime.Nano() + u.Stime.Nano()) / 1000
	return fitness.Work{fitness.CPUMicros: micros, fitness.DiskReadBytes: int64(u.Inblock) * blockBytes}, err
}
