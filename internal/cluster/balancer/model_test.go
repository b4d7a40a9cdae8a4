package balancer

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/quire-log/quire/internal/metadata"
)

const mib = 1 << 20

// A model is a cluster in which moves complete at once.
type model struct {
	*Cluster
	space map[int32]int64 // of each broker's disk; 0 is unknown
	rng   *rand.Rand
}

func newModel(seed uint64, racks ...string) *model {
	m := &model{Cluster: &Cluster{Settings: Settings{DiskPercent: 85, Throttle: 32 * mib}}, space: map[int32]int64{}, rng: rand.New(rand.NewPCG(seed, 1))}
	for _, rack := range racks {
		m.addBroker(rack)
	}
	return m
}

func (m *model) addBroker(rack string) int32 {
	id := int32(len(m.Brokers) + 1)
	m.Brokers = append(m.Brokers, &Broker{ID: id, Rack: rack, Registered: true, Up: true})
	return id
}

// addTopic places replicas on brokers that follow each other, from a random one.
func (m *model) addTopic(partitions, factor int, size func() int64) {
	t := &metadata.Topic{Name: fmt.Sprint("t", len(m.Partitions))}
	for i := range t.ID {
		t.ID[i] = byte(m.rng.Uint32())
	}
	first := m.rng.IntN(len(m.Brokers))
	for n := range partitions {
		var replicas []int32
		for i := range factor {
			replicas = append(replicas, m.Brokers[(first+n+i)%len(m.Brokers)].ID)
		}
		m.add(t, size(), replicas...)
	}
}

func (m *model) add(t *metadata.Topic, bytes int64, replicas ...int32) *Partition {
	p := &metadata.Partition{Leader: replicas[0], Replicas: replicas, ISR: replicas}
	m.Partitions = append(m.Partitions, Partition{Partition: p, Topic: t, Number: int32(len(t.Partitions)), Bytes: bytes, MinISR: 1})
	t.Partitions = append(t.Partitions, p)
	return &m.Partitions[len(m.Partitions)-1]
}

// sizes are distributions of the sizes of partitions.
func (m *model) sizes() map[string]func() int64 {
	return map[string]func() int64{
		"equal":     func() int64 { return 100 * mib },
		"uniform":   func() int64 { return m.rng.Int64N(200 * mib) },
		"lognormal": func() int64 { return int64(math.Exp(m.rng.NormFloat64()*1.2) * 50 * mib) },
		"mostly empty": func() int64 {
			if m.rng.IntN(5) > 0 {
				return 0
			}
			return 400*mib + m.rng.Int64N(200*mib)
		},
	}
}

func (m *model) shares() map[int32]*Share {
	shares := map[int32]*Share{}
	for _, b := range m.Brokers {
		shares[b.ID] = &Share{}
	}
	for i := range m.Partitions {
		p := &m.Partitions[i]
		for _, id := range p.Replicas {
			shares[id].add(p.Bytes, id == p.Leader)
		}
	}
	return shares
}

// report gives each broker with a known disk its load.
func (m *model) report() {
	for id, share := range m.shares() {
		if space := m.space[id]; space > 0 {
			m.Broker(id).Load = &Load{Broker: id, Directories: []Directory{
				{Total: space, Free: space - share.Bytes, Sizes: map[string]map[int32]int64{"all": {0: share.Bytes}}},
			}}
		}
	}
}

// apply completes moves and returns the bytes that they copied.
func (m *model) apply(moves []Move) (bytes int64) {
	for _, move := range moves {
		bytes += int64(len(move.Added())) * move.Bytes
		*move.Partition.Partition = metadata.Partition{Leader: move.To[0], Replicas: move.To, ISR: move.To}
	}
	m.report()
	return bytes
}

// unevenness is the largest distance of a broker from the mean, as a share of the mean, for replicas, leaders and bytes.
func (m *model) unevenness() (worst [3]float64) {
	shares := m.shares()
	for i, of := range []func(*Share) float64{
		func(s *Share) float64 { return float64(s.Replicas) }, func(s *Share) float64 { return float64(s.Leaders) }, func(s *Share) float64 { return float64(s.Bytes) },
	} {
		mean := 0.0
		for _, s := range shares {
			mean += of(s) / float64(len(shares))
		}
		for _, s := range shares {
			worst[i] = max(worst[i], math.Abs(of(s)-mean)/mean)
		}
	}
	return worst
}

// leastBytes is what has to be copied to give every broker the mean.
func (m *model) leastBytes() (sum int64) {
	shares := m.shares()
	var total int64
	for _, s := range shares {
		total += s.Bytes
	}
	for _, s := range shares {
		sum += max(total/int64(len(shares))-s.Bytes, 0)
	}
	return sum
}

func (m *model) racksOf(ids []int32) int {
	var racks []string
	for _, id := range ids {
		racks = append(racks, m.Broker(id).Rack)
	}
	slices.Sort(racks)
	return len(slices.Compact(racks))
}
