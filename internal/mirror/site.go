package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// QuickTimeout bounds a small request, so that a broker that hangs is soon passed over.
const QuickTimeout = 5 * time.Second

// FetchBytes is the size of a fetch from a local cluster.
const FetchBytes = 2 << 20

// A Site is the source or the target.
type Site struct {
	*transfer.Cluster                   // for requests that may take long
	Quick             *transfer.Cluster // for the others
	Side              string
	ID                string

	Quire   bool  // its brokers answer Quire's own requests
	Denial  error // why they do not, although they run Quire
	Brokers int   // the registered ones; 0 unless all live ones know read-only topics
	Limit   transfer.RequestLimit

	// These are set before any goroutine starts.
	Watched   bool // a task asks its other brokers in turn, so a survey need not wait for all
	noConfigs bool // see Selection

	Addresses    atomic.Pointer[[]string] // of the brokers in the last view
	outOfService atomic.Pointer[[]int32]  // see FindNewest
}

// openSite finds out what a cluster can do.
func openSite(ctx context.Context, c *transfer.Cluster, role string) (*Site, error) {
	s := &Site{Cluster: c, Quick: transfer.NewCluster(c.Pool, c.Seeds), Side: role}
	s.Quick.Timeout = QuickTimeout
	return s, s.Blame(c.Retry(ctx, nil, func() error { return s.inspect(ctx) }))
}

func OpenTarget(ctx context.Context, c *transfer.Cluster) (*Site, error) {
	s, err := openSite(ctx, c, "target")
	switch {
	case err != nil || s.Denial != nil:
		return nil, cmp.Or(err, s.Blame(s.Denial))
	case s.Brokers == 0:
		return nil, errors.New("the cluster of --bootstrap-server runs Apache Kafka or an older Quire: " +
			"the target of a mirror needs this release on every node")
	}
	return s, nil
}

func (s *Site) inspect(ctx context.Context) error {
	v, err := s.Quick.View(ctx)
	if err != nil {
		return err
	}
	s.ID = v.ClusterID
	s.Addresses.Store(new(v.Addresses()))
	s.outOfService.Store(new([]int32))
	unsupported, err := s.Quick.FindUnsupportedBroker(ctx, v)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		s.Denial = err
		return nil
	}
	if err != nil || unsupported != "" {
		return err
	}
	s.Quire, s.Brokers = true, math.MaxInt
	for _, address := range v.Addresses() {
		resp, err := s.Quick.AskPrivate(ctx, address, private.BackupRequest{Op: private.BackupDescribe})
		if err != nil {
			return err
		}
		if resp.Names == nil {
			return fmt.Errorf("the broker at %s runs a release of Quire before %s: upgrade it first", address, metadata.OldestPeerRelease)
		}
		s.Brokers = min(s.Brokers, resp.Brokers)
	}
	s.Limit, err = s.Quick.RequestLimit(ctx, v)
	return err
}

// Blame says in which cluster an error has occurred.
func (s *Site) Blame(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the %s: %w", s.Side, err)
}

// A Survey is the topics of a site at one time.
type Survey struct {
	*client.View
	Described map[string]private.BackupTopic // empty unless the site runs Quire
	Kept      map[string]private.Mirror      // the names that are reserved or handed over; nil unless the site runs Quire
}

// LiveView returns the metadata of some topics, or of all. It leaves out the brokers that are out of service.
func (s *Site) LiveView(ctx context.Context, topics ...string) (*client.View, error) {
	v, err := s.Quick.AnyBroker().View(ctx, topics...)
	if err == nil {
		maps.DeleteFunc(v.Brokers, func(id int32, _ string) bool { return slices.Contains(*s.outOfService.Load(), id) })
	}
	switch {
	case err != nil:
		return nil, s.Blame(transfer.RequestError(err, "reading the metadata"))
	case len(v.Brokers) == 0:
		return nil, client.Transientf("the %s has no live broker", s.Side)
	case v.ClusterID != s.ID:
		return nil, fmt.Errorf("the %s was cluster %s, and its address now leads to cluster %s", s.Side, s.ID, v.ClusterID)
	}
	s.Quick.Remember(v)
	s.Remember(v)
	s.Addresses.Store(new(v.Addresses()))
	return v, nil
}

func (s *Site) Survey(ctx context.Context) (Survey, error) {
	s.FindNewest(ctx)
	v, err := s.LiveView(ctx)
	if err == nil && s.Brokers == 0 && !s.Watched {
		v, err = s.askAllBrokers(ctx, v)
	}
	if err != nil || !s.Quire {
		return Survey{View: v}, err
	}
	resp, err := s.Quick.AskPrivate(ctx, transfer.AnyAddress, private.BackupRequest{Op: private.BackupDescribe})
	if err != nil {
		return Survey{View: v}, s.Blame(err)
	}
	described := map[string]private.BackupTopic{}
	for _, t := range resp.Topics {
		described[t.Name] = t
	}
	return Survey{v, described, resp.Names}, nil
}

// Names returns the sorted names of the topics whose state is wanted.
func (s Survey) Names(wanted func(private.MirrorState) bool) (names []string) {
	for name, t := range s.Described {
		if name != metadata.MirrorTopic && wanted(t.Mirror.State) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// PartitionsOf returns the partitions of a topic, which need not exist.
func PartitionsOf(v *client.View, topic string) (all []client.TopicPartition) {
	if t := v.Topics[topic]; t != nil {
		for n := range t.Partitions {
			all = append(all, client.TopicPartition{Topic: topic, Partition: int32(n)})
		}
	}
	return all
}

// LogsOf returns all partitions of some topics, or a transient error.
func LogsOf(v *client.View, topics ...string) (logs []transfer.Log, _ error) {
	for _, topic := range topics {
		partitions := PartitionsOf(v, topic)
		if len(partitions) == 0 {
			return nil, client.Transientf("topic %s does not exist, or the client lacks Describe on it", topic)
		}
		for _, p := range partitions {
			log, err := transfer.LogIn(v, p)
			if err != nil {
				return nil, err
			}
			logs = append(logs, log)
		}
	}
	return logs, nil
}

// Offsets returns an offset for each partition of some topics.
func (s *Site) Offsets(ctx context.Context, v *client.View, b client.Bound, topics ...string) (transfer.Offsets, error) {
	logs, err := LogsOf(v, topics...)
	if err != nil {
		return nil, s.Blame(err)
	}
	offsets, err := s.Quick.ListOffsets(ctx, logs, b)
	return offsets, s.Blame(err)
}

// ReadChosenConfigs gives each topic no configs if the site is not asked for them.
func (s *Site) ReadChosenConfigs(ctx context.Context, names []string, each func(string, transfer.TopicConfigs)) error {
	if !s.noConfigs {
		return s.ReadConfigs(ctx, names, each)
	}
	for _, name := range names {
		each(name, transfer.TopicConfigs{})
	}
	return nil
}

// IDText returns a topic id as private.Mirror has it.
func IDText(id [16]byte) string {
	if id == [16]byte{} {
		return ""
	}
	return kmeta.UUID(id).String()
}

// IsSourceOf reports whether a topic, which may be nil, is the one that a copy was made from, as far as ids can tell.
func IsSourceOf(t *kmsg.MetadataResponseTopic, m private.Mirror) bool {
	return t != nil && (m.TopicID == "" || IDText(t.TopicID) == "" || IDText(t.TopicID) == m.TopicID)
}

func Signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// LogEnds asks the leaders for the ends of their logs, committed or not. Each answer proves that the leader has the given state.
func (s *Site) LogEnds(ctx context.Context, v *client.View, state private.MirrorState, topics []string) ([]transfer.Write, error) {
	logs, err := LogsOf(v, topics...)
	if err != nil {
		return nil, s.Blame(err)
	}
	writes := make([]transfer.Write, len(logs))
	for i, log := range logs {
		writes[i].To = &transfer.Sink{Log: log, Origin: string(state)}
	}
	return writes, s.Blame(s.Quick.Send(ctx, s.Limit, writes))
}
