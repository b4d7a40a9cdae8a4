package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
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
}

func (s *site) view(ctx context.Context) (*client.View, error) {
	v, err := s.quick.AnyBroker().View(ctx)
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
	return v, nil
}

func (s *site) survey(ctx context.Context) (survey, error) {
	v, err := s.view(ctx)
	if err != nil || !s.quire {
		return survey{View: v}, err
	}
	described, err := s.quick.Describe(ctx, "")
	return survey{v, described}, s.blame(err)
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

// storeMirrors stores the changed private.Mirror of each topic under the next revision. One without a state is deleted.
func (s *site) storeMirrors(ctx context.Context, topics []private.BackupTopic) error {
	for topics := range slices.Chunk(topics, transfer.ItemsPerRequest) {
		changes := map[string]*string{}
		for _, t := range topics {
			t.Mirror.Revision++
			text, err := t.Mirror.Encode()
			if err != nil {
				return err
			}
			changes[metadata.MirrorKey(t.ID)] = &text
			if t.Mirror.State == "" {
				changes[metadata.MirrorKey(t.ID)] = nil
			}
		}
		err := s.quick.SetState(ctx, changes)
		if errors.Is(err, kerr.InvalidUpdateVersion) {
			err = client.Transient(err)
		}
		if err != nil {
			return s.blame(err)
		}
	}
	return nil
}

// changeMirrors applies change to the named topics until it changes nothing on any live broker. It returns the topics as they are then.
func (s *site) changeMirrors(
	ctx context.Context, names []string, change func(*private.BackupTopic),
) (described map[string]private.BackupTopic, _ error) {
	err := client.Retry{}.Do(ctx, func() error {
		v, err := s.view(ctx)
		if err != nil {
			return err
		}
		for _, address := range v.Addresses() {
			if described, err = s.quick.Describe(ctx, address); err != nil {
				return s.blame(err)
			}
			var changed []private.BackupTopic
			for _, name := range names {
				t, exists := described[name]
				change(&t)
				if exists && t.Mirror != described[name].Mirror {
					changed = append(changed, t)
				}
			}
			if len(changed) > 0 {
				unseen := client.Transientf("%s has not seen the new state of topic %s yet", address, changed[0].Name)
				return cmp.Or(s.storeMirrors(ctx, changed), unseen)
			}
		}
		return nil
	})
	return described, err
}

// A link is a source, a target, and what is copied between them.
type link struct {
	source, target *site
	state          *stateLog
	selector
}

func openLink(ctx context.Context, source, target *transfer.Cluster) (l *link, err error) {
	l = &link{}
	if l.target, err = openTarget(ctx, target); err != nil {
		return nil, err
	}
	l.state = newStateLog(l.target)
	if source != nil {
		l.source, err = openSite(ctx, source, "source")
	}
	return l, err
}

// choose sets what is copied, before any goroutine starts.
func (l *link) choose(s Selection) (err error) {
	l.selector, err = s.compile()
	l.source.quick.ChoosesGroup, l.target.quick.ChoosesGroup = l.group, l.group
	return err
}

func (l *link) survey(ctx context.Context) (source, target survey, err error) {
	if target, err = l.target.survey(ctx); err == nil && l.source != nil {
		source, err = l.source.survey(ctx)
	}
	return source, target, err
}

// checkSource fails unless the named copies were made from the link's source.
func (l *link) checkSource(source, target survey, copies []string) error {
	for name, t := range target.described {
		if source.described[name].ID == t.ID && t.Mirror.State.IsCopy() {
			return errSameCluster
		}
	}
	isTarget := func(address string) bool { return slices.Contains(target.Addresses(), address) }
	if l.source.id == l.target.id && slices.ContainsFunc(source.Addresses(), isTarget) { // container images have a default id
		return errSameCluster
	}
	for _, name := range copies {
		if from := target.described[name].Mirror.Cluster; from != l.source.id {
			return fmt.Errorf("--from is cluster %s, but topic %s is a copy from cluster %s, and a target has one source at a time. "+
				"Correct --from, or promote or delete the copies that quire mirror status lists", l.source.id, name, from)
		}
	}
	return nil
}

var errSameCluster = errors.New("--from and --bootstrap-server are the same cluster")
