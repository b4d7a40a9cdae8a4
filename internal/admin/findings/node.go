package findings

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata/history"
)

// clockTolerance is how far two clocks may differ and still agree. It is well above the error of measuring them over a network.
const clockTolerance = 5 * time.Second

// Clocks reports each node whose clock does not agree with a majority. ahead has each clock's offset from a common reference clock.
func Clocks(ahead map[int32]time.Duration) (all []Finding) {
	for _, id := range slices.Sorted(maps.Keys(ahead)) {
		var differences []time.Duration // to the clocks that disagree with this node's
		for _, other := range ahead {
			if d := ahead[id] - other; d.Abs() > clockTolerance {
				differences = append(differences, d)
			}
		}
		if 2*len(differences) < len(ahead) {
			continue
		}
		slices.Sort(differences)
		median := differences[len(differences)/2]
		direction := "ahead of"
		if median < 0 {
			direction = "behind"
		}
		text := fmt.Sprintf("the clock of node %d is %s %s that of %s", id, units.FormatAge(median.Abs().Milliseconds()), direction,
			units.Count(int64(len(differences)), "other node"))
		const fix = "check the time synchronization of its host with timedatectl; timestamps, retention, tokens and certificates go by it"
		all = append(all, New(false, Clock, text, fix).OnNode(id))
	}
	return all
}

// A node is reported after this many consecutive crashes, or restarts of any kind. Fewer restarts may be an operator's work.
const crashesMin, restartsMin = 3, 5

// Restarts reports the nodes that keep restarting. No other rule would, since such a node looks healthy between its restarts.
func Restarts(streaks []history.RestartStreak) (all []Finding) {
	for _, s := range streaks {
		if s.Crashes < crashesMin && s.Restarts < restartsMin {
			continue
		}
		text := fmt.Sprintf("node %d has restarted %d times in %s", s.Node, s.Restarts, units.FormatAge(s.Span.Milliseconds()))
		if s.Crashes > 0 {
			text += fmt.Sprintf(", %d of them without a controlled shutdown", s.Crashes)
		}
		const fix = "read the end of its log before each start, and check its memory limit, its liveness probe and dmesg"
		all = append(all, New(false, Restarting, text, fix).OnNode(s.Node))
	}
	return all
}

// OpenFiles reports the error of vfs.CheckDescriptors, which may be nil.
func OpenFiles(node int32, exhausted error) []Finding {
	if exhausted == nil {
		return nil
	}
	text := fmt.Sprintf("node %d is running out of file descriptors: %v", node, exhausted)
	const fix = "raise its limit with ulimit -n or LimitNOFILE, and look for a client that leaks connections"
	return []Finding{New(true, Descriptors, text, fix).OnNode(node)}
}

// WaitingConnections reports the listeners whose new connections wait. limits has the setting that each listener has reached.
func WaitingConnections(node int32, limits map[string]string) (all []Finding) {
	for _, listener := range slices.Sorted(maps.Keys(limits)) {
		text := fmt.Sprintf("new connections to listener %s of node %d wait, because it has reached %s", listener, node, limits[listener])
		const fix = "stop a client that leaks connections, or raise the limit; kafka-configs --bootstrap-controller can still connect"
		all = append(all, New(true, ConnectionLimit, text, fix).OnNode(node))
	}
	return all
}

// LiveHeap reports a node whose stored state leaves too little of its memory limit for requests.
func LiveHeap(node int32, live, limit int64, exhausted bool) []Finding {
	if live <= limit/4*3 {
		return nil
	}
	text := fmt.Sprintf("node %d keeps %s in memory, and its limit is %s", node, units.FormatSize(live), units.FormatSize(limit))
	if exhausted {
		text += ", so it refuses new producers, groups and group members"
	}
	const fix = "raise the limit, or look for clients that keep making new producers or groups; " +
		"producer.id.expiration.ms says how long a producer is remembered"
	return []Finding{New(exhausted, Memory, text, fix).OnNode(node)}
}

// Misspellings reports the durability settings that a node's static configuration misspells.
func Misspellings(node int32, static map[string]string) (all []Finding) {
	for _, m := range config.MisspeltDurability(static) {
		text := fmt.Sprintf("node %d ignores %s, so records may have fewer durable copies than you meant", node, m.Key)
		all = append(all, New(false, MisspeltSetting, text, "write it as "+m.Meant+", and restart the node").OnNode(node))
	}
	return all
}
