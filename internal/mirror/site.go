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

// quickTimeout bounds a small request, so that a broker that hangs is soon passed over.
const quickTimeout = 5 * time.Second

// A site is the source or the target.
type site struct {
	*transfer.Cluster                   // for requests that may take long
	quick             *transfer.Cluster // for the others
	role              string
	id                string

	quire   bool  // its brokers answer Quire's own requests
	denial  error // why they do not, although they run Quire
	brokers int   // the registered ones; 0 unless all live ones know read-only topics
	limit   transfer.RequestLimit

	// These are set before any goroutine starts.
	watched   bool // a task asks its other brokers in turn, so a survey need not wait for all
	noConfigs bool // see Selection

	addresses    atomic.Pointer[[]string] // of the brokers in the last view
	outOfService atomic.Pointer[[]int32]  // see findNewest
}

// openSite finds out what a cluster can do.
func openSite(ctx context.Context, c *transfer.Cluster, role string) (*site, error) {
	s := &site{Cluster: c, quick: transfer.NewCluster(c.Pool, c.Seeds), role: role}
	s.quick.Timeout = quickTimeout
	return s, s.blame(c.Retry(ctx, nil, func() error { return s.inspect(ctx) }))
}

func openTarget(ctx context.Context, c *transfer.Cluster) (*site, error) {
	s, err := openSite(ctx, c, "target")
	switch {
	case err != nil || s.denial != nil:
		return nil, cmp.Or(err, s.blame(s.denial))
	case s.brokers == 0:
		return nil, errors.New("the cluster of --bootstrap-server runs Apache Kafka or an older Quire: " +
			"the target of a mirror needs this release on every node")
	}
	return s, nil
}

func (s *site) inspect(ctx context.Context) error {
	v, err := s.quick.View(ctx)
	if err != nil {
		return err
	}
	s.id = v.ClusterID
	s.addresses.Store(new(v.Addresses()))
	s.outOfService.Store(new([]int32))
	unsupported, err := s.quick.FindUnsupportedBroker(ctx, v)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		s.denial = err
		return nil
	}
	if err != nil || unsupported != "" {
		return err
	}
	s.quire, s.brokers = true, math.MaxInt
	for _, address := range v.Addresses() {
		resp, err := s.quick.AskPrivate(ctx, address, private.BackupRequest{Op: private.BackupDescribe})
		if err != nil {
			return err
		}
		s.brokers = min(s.brokers, resp.Brokers)
	}
	s.limit, err = s.quick.RequestLimit(ctx, v)
	return err
}

// blame says in which cluster an error has occurred.
func (s *site) blame(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the %s: %w", s.role, err)
}

// A survey is the topics of a site at one time.
type survey struct {
	*client.View
	described map[string]private.BackupTopic // empty unless the site runs Quire
	kept      map[string]private.Mirror      // the names that are reserved or handed over; nil unless the site stores them
}

// view returns the metadata of some topics, or of all. It leaves out the brokers that are out of service.
func (s *site) view(ctx context.Context, topics ...string) (*client.View, error) {
	v, err := s.quick.AnyBroker().View(ctx, topics...)
	if err == nil {
		maps.DeleteFunc(v.Brokers, func(id int32, _ string) bool { return slices.Contains(*s.outOfService.Load(), id) })
	}
	switch {
	case err != nil:
		return nil, s.blame(transfer.RequestError(err, "reading the metadata"))
	case len(v.Brokers) == 0:
		return nil, client.Transientf("the %s has no live broker", s.role)
	case v.ClusterID != s.id:
		return nil, fmt.Errorf("the %s was cluster %s, and its address now leads to cluster %s", s.role, s.id, v.ClusterID)
	}
	s.quick.Remember(v)
	s.Remember(v)
	s.addresses.Store(new(v.Addresses()))
	return v, nil
}

func (s *site) survey(ctx context.Context) (survey, error) {
	s.findNewest(ctx)
	v, err := s.view(ctx)
	if err == nil && s.brokers == 0 && !s.watched {
		v, err = s.askAllBrokers(ctx, v)
	}
	if err != nil || !s.quire {
		return survey{View: v}, err
	}
	resp, err := s.quick.AskPrivate(ctx, transfer.AnyAddress, private.BackupRequest{Op: private.BackupDescribe})
	if err != nil {
		return survey{View: v}, s.blame(err)
	}
	described := map[string]private.BackupTopic{}
	for _, t := range resp.Topics {
		described[t.Name] = t
	}
	return survey{v, described, resp.Names}, nil
}

// names returns the sorted names of the topics whose state is wanted.
func (s survey) names(wanted func(private.MirrorState) bool) (names []string) {
	for name, t := range s.described {
		if name != metadata.MirrorTopic && wanted(t.Mirror.State) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// partitionsOf returns the partitions of a topic, which need not exist.
func partitionsOf(v *client.View, topic string) (all []client.TopicPartition) {
	if t := v.Topics[topic]; t != nil {
		for n := range t.Partitions {
			all = append(all, client.TopicPartition{Topic: topic, Partition: int32(n)})
		}
	}
	return all
}

// logsOf returns all partitions of some topics, or a transient error.
func logsOf(v *client.View, topics ...string) (logs []transfer.Log, _ error) {
	for _, topic := range topics {
		partitions := partitionsOf(v, topic)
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

// offsets returns an offset for each partition of some topics.
func (s *site) offsets(ctx context.Context, v *client.View, b client.Bound, topics ...string) (transfer.Offsets, error) {
	logs, err := logsOf(v, topics...)
	if err != nil {
		return nil, s.blame(err)
	}
	offsets, err := s.quick.ListOffsets(ctx, logs, b)
	return offsets, s.blame(err)
}

// readConfigs gives each topic no configs if the site is not asked for them.
func (s *site) readConfigs(ctx context.Context, names []string, each func(string, transfer.TopicConfigs)) error {
	if !s.noConfigs {
		return s.ReadConfigs(ctx, names, each)
	}
	for _, name := range names {
		each(name, transfer.TopicConfigs{})
	}
	return nil
}

// idText returns a topic id as private.Mirror has it.
func idText(id [16]byte) string {
	if id == [16]byte{} {
		return ""
	}
	return kmeta.UUID(id).String()
}

// isSourceOf reports whether a topic, which may be nil, is the one that a copy was made from, as far as ids can tell.
func isSourceOf(t *kmsg.MetadataResponseTopic, m private.Mirror) bool {
	return t != nil && (m.TopicID == "" || idText(t.TopicID) == "" || idText(t.TopicID) == m.TopicID)
}
