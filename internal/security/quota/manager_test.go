package quota

import (
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

var start = time.Unix(1e9, 0)

// set makes a quota record. An entity is "type=name", or "type" for the default.
func set(kind Kind, limit float64, entities ...string) kmeta.Record {
	r := &kmeta.ClientQuotaRecord{Key: string(kind), Value: limit}
	r.Entity = slices.Grow(r.Entity, len(entities))[:len(entities)]
	for i, e := range entities {
		entityType, name, named := strings.Cut(e, "=")
		if r.Entity[i].EntityType = entityType; named {
			r.Entity[i].EntityName = &name
		}
	}
	return r
}

func managerOf(t *testing.T, recs ...kmeta.Record) *Manager {
	img, _, err := metadata.NewReplayer(metadata.Empty()).Replay(recs, 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	return NewManager(func() *metadata.Image { return img }, Windows{11, time.Second}, Windows{11, time.Second})
}

func TestPrecedence(t *testing.T) {
	var recs []kmeta.Record
	for i, entity := range []string{"client-id", "client-id=c", "user", "user client-id", "user client-id=c", "user=u", "user=u client-id", "user=u client-id=c"} {
		recs = append(recs, set(Produce, float64(i+1), strings.Fields(entity)...))
		limit, shared, _ := managerOf(t, recs...).find(Produce, Client{User: "u", ID: "c"})
		if limit != float64(i+1) || (shared.User != "") != strings.Contains(entity, "user") || (shared.ID != "") != strings.Contains(entity, "client-id") {
			t.Errorf("%s: limit %v, shared by %+v", entity, limit, shared)
		}
	}
}

func TestThrottleTimes(t *testing.T) {
	m, c := managerOf(t, set(Produce, 1000, "user"), set(Mutations, 2, "user")), Client{User: "u"}
	for i, step := range []struct{ got, want time.Duration }{
		{m.Produced(c, 10000, start), 0},
		{m.Produced(c, 2500, start), 2500 * time.Millisecond},
		{m.Produced(Client{User: "other"}, 1, start), 0},
		{m.Produced(c, 1, start.Add(11*time.Second)), 0},
		{m.Mutate(c, 30, true, start), 0},
		{m.Mutate(c, 1, true, start), 4 * time.Second},
		{m.Mutate(c, 2, false, start.Add(time.Second)), 4 * time.Second},
		{m.Mutate(c, 1, true, start.Add(5*time.Second)), 0},
	} {
		if step.got != step.want {
			t.Errorf("step %d: %v, want %v", i, step.got, step.want)
		}
	}
}

// A client that sends as fast as its throttle times allow gets its quota, on a simulated clock.
func TestRatesHold(t *testing.T) {
	const limit, seconds = 1 << 20, 600
	for kind, sizes := range map[Kind][]int64{
		Produce: {16 << 10, 1 << 20, 20 << 20},
		Fetch:   {16 << 10, 900 << 10, 1 << 20, 3 << 20, 5100 << 10, 6 << 20, 20 << 20},
	} {
		for _, size := range sizes {
			m, total := managerOf(t, set(kind, limit, "user")), int64(0)
			for now := start; now.Sub(start) < seconds*time.Second; {
				record := m.Produced
				if kind == Fetch {
					record = func(c Client, bytes int64, now time.Time) time.Duration { return m.Fetch(c, 1, bytes, now) }
				}
				wait := record(Client{User: "u"}, size, now)
				if now = now.Add(wait + time.Millisecond); kind == Produce || wait == 0 {
					total += size
				}
			}
			if share := float64(total) / seconds / limit; math.Abs(share-1) > 0.1 {
				t.Errorf("%s in requests of %d bytes: %.2f times the quota", kind, size, share)
			}
		}
	}
}

func TestSensorsAreBounded(t *testing.T) {
	m := managerOf(t, set(Produce, 1, "client-id"))
	for i := range sensorsMax + 100 {
		m.Produced(Client{ID: strconv.Itoa(i)}, 1, start)
	}
	if len(m.sensors) != sensorsMax+1 || len(m.Throttled(start)) != 1 {
		t.Errorf("%d sensors; the further clients must share one", len(m.sensors))
	}
	if m.Throttled(start.Add(2 * sensorIdleMax)); len(m.sensors) != 0 {
		t.Errorf("%d idle sensors are kept", len(m.sensors))
	}
}

// Two consumers share a quota. One has a backlog, and the other fetches ten times a second.
func TestABacklogStarvesNoOtherConsumer(t *testing.T) {
	const limit, seconds, quiet = 200_000, 1200, 100
	for _, sizes := range [][2]int64{
		{2 * limit, quiet}, {5 * limit, quiet}, {30 * limit, quiet}, {5 * limit, limit / 2}, {5 * limit, 5 * limit}, {5 * limit, 2 * limit},
	} {
		m := managerOf(t, set(Fetch, limit, "user"))
		var due [2]time.Duration
		var got [2]int64
		for due[0] < seconds*time.Second {
			i := slices.Index(due[:], min(due[0], due[1]))
			wait := m.Fetch(Client{User: "u"}, uint64(i), sizes[i], start.Add(due[i]))
			if wait == 0 {
				got[i] += sizes[i]
				wait = 100 * time.Millisecond
			}
			due[i] += wait + time.Duration(i)*5*time.Millisecond // the second consumer is farther away
		}
		if share := float64(got[0]+got[1]) / seconds / limit; math.Abs(share-1) > 0.1 {
			t.Errorf("responses of %d bytes: %.2f times the quota", sizes, share)
		}
		wanted := min(9*sizes[1], limit/4) * seconds
		if got[0] < limit/4*seconds || got[1] < wanted {
			t.Errorf("responses of %d bytes: the consumers got %d bytes", sizes, got)
		}
	}
}

func TestAHostNameLimitsItsAddresses(t *testing.T) {
	m := managerOf(t, set(Connections, 1, "ip=app"), set(Connections, 2, "ip=10.0.0.2"), set(Connections, 3, "ip"))
	m.SetHosts(Hosts(m.image()), map[string][]netip.Addr{"app": {netip.MustParseAddr("::ffff:10.0.0.1"), netip.MustParseAddr("10.0.0.2")}})
	for ip, want := range map[string]float64{"10.0.0.1": 1, "10.0.0.2": 2, "10.0.0.3": 3} {
		if limit, _, _ := m.find(Connections, Client{IP: ip}); limit != want {
			t.Errorf("%s has the limit %v, want %v", ip, limit, want)
		}
	}
}
