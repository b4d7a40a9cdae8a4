package bench

import (
	"errors"
	"fmt"
	"os"
	"runtime"
)

// idleCores returns how many of the machine's cores had nothing to run during work, on average.
func (c *cluster) idleCores(work func()) float64 {
	read := func() (idle, total float64) {
		stat, err := os.ReadFile("/proc/stat")
		if errors.Is(err, os.ErrNotExist) {
			c.b.Skip("the idle time needs /proc/stat")
		}
		c.must(err)
		var user, nice, system, free, awaitingIO, interrupts, softInterrupts, stolen float64
		_, err = fmt.Sscanf(string(stat), "cpu %f %f %f %f %f %f %f %f",
			&user, &nice, &system, &free, &awaitingIO, &interrupts, &softInterrupts, &stolen)
		c.must(err)
		return free + awaitingIO, user + nice + system + free + awaitingIO + interrupts + softInterrupts + stolen
	}
	idleBefore, totalBefore := read()
	work()
	idle, total := read()
	return (idle - idleBefore) / (total - totalBefore) * float64(runtime.NumCPU())
}
