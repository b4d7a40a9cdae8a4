package guardtest

import (
	"fmt"
	"os"
	"strings"
	"time"
)

const (
	// stallMin is well below a node's shortest timeout, because an exchange between nodes waits for the CPU or the disk several times.
	stallMin   = 200 * time.Millisecond
	probeEvery = 50 * time.Millisecond
	// ioWindow is the time within which waits for disks add up to a stall.
	ioWindow = time.Second
)

// measureStalls watches for a machine that is so busy that healthy nodes look unresponsive. The function that it returns ends the
// measurement, and describes the first stall, or returns "". keeps I4
func measureStalls() (end func() string) {
	if simulatedClock := !strings.Contains(time.Now().String(), " m="); simulatedClock {
		return func() string { return "" }
	}
	ended, result := make(chan struct{}), make(chan string, 1)
	go func() { result <- awaitStall(ended) }()
	return func() string {
		close(ended)
		return <-result
	}
}

func awaitStall(ended <-chan struct{}) string {
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	woke, windowStart, waitedBefore := time.Now(), time.Now(), waitedForDisks()
	for last := false; !last; {
		select {
		case <-tick.C:
		case <-ended:
			last = true
		}
		if late := time.Since(woke) - probeEvery; late >= stallMin {
			return fmt.Sprintf("the test waited %v for a CPU", late)
		}
		woke = time.Now()
		if last || time.Since(windowStart) >= ioWindow {
			waited := waitedForDisks()
			if waited-waitedBefore >= stallMin {
				return fmt.Sprintf("the machine waited %v for its disks", waited-waitedBefore)
			}
			windowStart, waitedBefore = woke, waited
		}
	}
	return ""
}

// waitedForDisks returns the time since boot in which some task waited for I/O, or 0 on a system that does not tell.
func waitedForDisks() time.Duration {
	text, err := os.ReadFile("/proc/pressure/io")
	if err != nil {
		return 0
	}
	var average float64
	var micros int64
	if _, err := fmt.Sscanf(string(text), "some avg10=%f avg60=%f avg300=%f total=%d", &average, &average, &average, &micros); err != nil {
		return 0
	}
	return time.Duration(micros) * time.Microsecond
}
