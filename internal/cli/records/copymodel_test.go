package records_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/quire-log/quire/internal/testing/seeds"
)

// A modelCopy changes a source and a target at random, and knows what each run of the copy must do.
type modelCopy struct {
	site
	random         *rand.Rand
	source, target string
	compacted      bool
	filter         string
	sourceCount    int // of partitions
	targetCount    int
	keeps          bool // the partitions of the records
	began          bool
	firstCount     int // targetCount in the last run that succeeded

	written  int
	read     map[string]bool // the places in the source that a run has passed
	missed   bool            // the source has deleted a record before a run read it
	copied   int
	expected map[string][]string // by lane
	seen     map[string]bool
}

const (
	seenGrownSource = "a run after the source has grown"
	seenGrownTarget = "a refusal of a grown target"
	seenMissed      = "a run after unread records were trimmed"
	seenStale       = "a refusal because of deleted keys"
	seenTombstone   = "a tombstone that a filter would leave out"
)

func (m *modelCopy) records(topic string) (all []gjson.Result) {
	for line := range strings.Lines(m.committed(topic + " --json")) {
		all = append(all, gjson.Parse(line))
	}
	return all
}

func placeOf(r gjson.Result) string { return r.Get("[partition,offset]").Raw }

// lane names the records whose order a copy keeps.
func (m *modelCopy) lane(r gjson.Result) string {
	if m.keeps {
		return r.Get("[key,partition]").Raw
	}
	return r.Get("key").Raw
}

func (m *modelCopy) write() {
	var lines strings.Builder
	for range 1 + m.random.IntN(8) {
		m.written++
		value := fmt.Sprintf("%q", fmt.Sprintf(`{"n":%d,"kind":"%c"}`, m.written, "xy"[m.random.IntN(2)]))
		if m.random.IntN(4) == 0 {
			value = "null"
		}
		fmt.Fprintf(&lines, `{"key":"k%d","value":%s}`+"\n", m.random.IntN(6), value)
	}
	m.pipe(lines.String(), "produce --json --partitioner murmur2 "+m.source, 0)
}

func (m *modelCopy) grow(topic string, count *int, total int) {
	*count = total
	m.run(fmt.Sprintf("topic add-partitions %s --total %d --yes", topic, total), 0)
}

// trim deletes a record that is drawn, and those before it in its partition.
func (m *modelCopy) trim() {
	all := m.records(m.source)
	last := all[m.random.IntN(len(all))]
	m.missed = m.missed || (m.began && !m.read[placeOf(last)])
	m.run(fmt.Sprintf("topic trim %s -p %d --before %d --yes", m.source, last.Get("partition").Int(), last.Get("offset").Int()+1), 0)
}

// copy runs the copy, and reports whether that can go on.
func (m *modelCopy) copy() bool {
	line := fmt.Sprint("copy ", m.source, " ", m.target, " ", m.filter)
	if !m.began {
		m.keeps = m.sourceCount == m.targetCount
	}
	if m.keeps && m.sourceCount > m.targetCount {
		m.seen[seenGrownSource] = true
		m.grow(m.target, &m.targetCount, m.sourceCount)
	}
	switch {
	case !m.keeps && m.copied > 0 && m.targetCount != m.firstCount:
		m.seen[seenGrownTarget] = true
		m.run(line, 1, "has gained partitions")
		return false
	case m.missed && m.compacted && m.copied > 0:
		m.seen[seenStale] = true
		m.run(line, 1, "might keep deleted keys")
		return false
	case m.missed:
		m.seen[seenMissed] = true
		m.run(line, 0, "before they were copied")
	default:
		m.run(line, 0)
	}
	m.began, m.missed, m.firstCount = true, false, m.targetCount
	for _, r := range m.records(m.source) {
		isTombstone := r.Get("value").Type == gjson.Null
		passes := m.filter == "" || strings.Contains(r.Get("value").Str, "x")
		if !m.read[placeOf(r)] && (passes || (isTombstone && m.compacted)) {
			m.expected[m.lane(r)] = append(m.expected[m.lane(r)], r.Get("[timestamp,value]").Raw)
			m.copied, m.seen[seenTombstone] = m.copied+1, m.seen[seenTombstone] || !passes
		}
		m.read[placeOf(r)] = true
	}
	return true
}

func (m *modelCopy) check() {
	got, partitions := map[string][]string{}, map[string]int64{}
	for _, r := range m.records(m.target) {
		lane, partition := m.lane(r), r.Get("partition").Int()
		if earlier, has := partitions[lane]; has && earlier != partition {
			m.Errorf("%s is in the partitions %d and %d", lane, earlier, partition)
		}
		got[lane], partitions[lane] = append(got[lane], r.Get("[timestamp,value]").Raw), partition
	}
	if !reflect.DeepEqual(got, m.expected) {
		m.Fatalf("the target has %v, want %v", got, m.expected)
	}
}

func TestACopyHasItsSelectionOrSaysWhyItCannotContinue(t *testing.T) {
	t.Parallel()
	cluster, rarely := newSite(t), seeds.AtLeast(0.03)
	tally := seeds.NewTally(t, seeds.Bounds{
		seenGrownSource: rarely, seenGrownTarget: rarely, seenMissed: rarely, seenStale: rarely, seenTombstone: rarely,
	})
	for _, seed := range (seeds.Plan{Default: 20, CI: 40, Long: 1000}).List() {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			m := &modelCopy{
				site: site{t, cluster.address}, random: random, source: fmt.Sprint("source-", seed), target: fmt.Sprint("target-", seed),
				compacted: random.IntN(2) == 0, filter: []string{"", "--where kind=x", "--value-contains x"}[random.IntN(3)],
				sourceCount: 1 + random.IntN(2), targetCount: 1 + random.IntN(2),
				read: map[string]bool{}, expected: map[string][]string{}, seen: map[string]bool{},
			}
			policy := map[bool]string{false: "delete", true: "compact,delete"}[m.compacted]
			m.run(fmt.Sprintf("topic create %s -p %d --config cleanup.policy=%s", m.source, m.sourceCount, policy), 0)
			m.run(fmt.Sprintf("topic create %s -p %d --config cleanup.policy=%s", m.target, m.targetCount, policy), 0)
			for goesOn, round := true, 0; goesOn && round < 4; round++ {
				m.write()
				switch random.IntN(6) {
				case 0, 1:
					m.trim()
				case 2:
					m.grow(m.target, &m.targetCount, m.targetCount+1)
				case 3:
					if m.keeps { // otherwise the copy needs --any-order, and promises no order
						m.grow(m.source, &m.sourceCount, m.sourceCount+1)
						m.write()
					}
				}
				goesOn = m.copy()
				m.check()
			}
			m.run("topic delete --yes "+m.source+" "+m.target, 0)
			tally.Add(m.seen)
		})
	}
}
