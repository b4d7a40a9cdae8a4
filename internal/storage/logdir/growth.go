package logdir

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/units"
)

// Comparing the sizes of the logs over time shows which topics are filling a disk.

const (
	growthInterval = time.Minute // between two samples of a directory
	// growthShown is how many topics a warning names.
	growthShown = 3
)

// A growth remembers how large the topics of a data directory were over the last forecastSpan.
type growth struct {
	mu      lock.Mutex // a leaf; guards samples
	samples []topicSizes
}

// topicSizes are the bytes of each topic's logs in a directory at a time.
type topicSizes struct {
	at    time.Time
	bytes map[string]int64
}

// TopicGrowth is the net growth of a topic's logs, after retention and compaction. It is negative if they shrink.
type TopicGrowth struct {
	Topic          string
	BytesPerSecond float64
}

// sampleGrowth records the sizes of a directory's topics, at most once per growthInterval. One goroutine calls it.
func (m *Manager) sampleGrowth(d *dataDir) {
	g, now := &d.growth, time.Now()
	g.mu.Lock()
	n := len(g.samples)
	due := n == 0 || now.Sub(g.samples[n-1].at) >= growthInterval
	g.mu.Unlock()
	if !due || m.anyDeferred() { // their bytes would look like growth
		return
	}
	s := topicSizes{now, map[string]int64{}}
	for _, h := range m.logsIn(d, nil) {
		s.bytes[h.tp.Topic] += h.log.Size()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.samples) > 1 && now.Sub(g.samples[1].at) >= forecastSpan {
		g.samples = g.samples[1:]
	}
	g.samples = append(g.samples, s)
}

// rates adds each topic's growth in bytes per second to rates. A new topic counts from zero, and a deleted one is left
// out.
func (g *growth) rates(rates map[string]float64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.samples) < 2 {
		return
	}
	first, last := g.samples[0], g.samples[len(g.samples)-1]
	span := last.at.Sub(first.at).Seconds()
	for topic, bytes := range last.bytes {
		rates[topic] += float64(bytes-first.bytes[topic]) / span
	}
}

// fastest returns up to n growing topics, the fastest first.
func fastest(rates map[string]float64, n int) []TopicGrowth {
	var all []TopicGrowth
	for topic, rate := range rates {
		if rate > 0 {
			all = append(all, TopicGrowth{topic, rate})
		}
	}
	slices.SortFunc(all, func(a, b TopicGrowth) int {
		return cmp.Or(cmp.Compare(b.BytesPerSecond, a.BytesPerSecond), cmp.Compare(a.Topic, b.Topic))
	})
	return all[:min(n, len(all))]
}

// FastestTopics returns the n topics that grew most on this node over the last minutes, the fastest first. It returns
// none in the first two minutes.
func (ds *dirSet) FastestTopics(n int) []TopicGrowth {
	rates := map[string]float64{}
	for _, d := range ds.dirs[:len(ds.o.Dirs)] {
		d.growth.rates(rates)
	}
	return fastest(rates, n)
}

// isBelow reports whether the logs are known to grow by less than a rate.
func (g *growth) isBelow(bytesPerSecond float64) bool {
	g.mu.Lock()
	known := len(g.samples) > 1
	g.mu.Unlock()
	rates := map[string]float64{}
	g.rates(rates)
	for _, rate := range rates {
		bytesPerSecond -= max(rate, 0)
	}
	return known && bytesPerSecond > 0
}

// describe says what is filling a disk at the given bytes per second: the fastest topics and, if they outgrow all logs
// together, the files outside the logs.
func (g *growth) describe(filling float64) string {
	rates := map[string]float64{}
	g.rates(rates)
	logs := 0.0
	var parts []string
	for _, t := range fastest(rates, growthShown) {
		parts = append(parts, fmt.Sprintf("%s %s an hour", t.Topic, units.FormatSize(int64(t.BytesPerSecond*3600))))
	}
	for _, rate := range rates {
		logs += max(rate, 0)
	}
	switch {
	case parts == nil:
		return "files other than topic logs"
	case logs < filling/2:
		return fmt.Sprintf("files outside these topics %s an hour, %s",
			units.FormatSize(int64((filling-logs)*3600)), strings.Join(parts, ", "))
	}
	return strings.Join(parts, ", ")
}
