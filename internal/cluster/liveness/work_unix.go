//go:build unix

package liveness

import (
	"syscall"

	"github.com/quire-log/quire/internal/cluster/fitness"
)

// ProcessWork returns the CPU time and the disk traffic of this process.
func ProcessWork() (fitness.Work, error) {
	const blockBytes = 512
	var u syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return fitness.Work{
		fitness.CPUMicros:        (u.Utime.Nano() + u.Stime.Nano()) / 1000,
		fitness.DiskReadBytes:    int64(u.Inblock) * blockBytes,
		fitness.DiskWrittenBytes: int64(u.Oublock) * blockBytes,
	}, err
}
