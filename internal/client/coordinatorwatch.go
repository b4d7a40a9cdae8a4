package client

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/scatter"
)

// A CoordinatorWatch tells whether a coordinator has moved while all brokers were asked for what they coordinate. During a move,
// neither the old nor the new broker may answer for a partition, and neither says so. One broker's metadata cannot show that,
// because it may be older than theirs.
type CoordinatorWatch struct {
	// Hidden has the topics that the client may not describe. Their moves go unnoticed.
	Hidden []string

	view    *View
	at      func(broker int32) Requests
	topics  []string
	leaders []string
}

// WatchCoordinators fails unless all brokers of v agree on the leaders of some internal topics, and v has those leaders.
func WatchCoordinators(ctx context.Context, v *View, at func(broker int32) Requests, topics ...string) (*CoordinatorWatch, error) {
	w := &CoordinatorWatch{view: v, at: at, topics: topics}
	agreed, err := w.askAll(ctx)
	w.leaders, w.Hidden = agreed.leaders, agreed.hidden
	return w, err
}

// CheckUnmoved returns a transient error if a coordinator has moved since the watch began.
func (w *CoordinatorWatch) CheckUnmoved(ctx context.Context) error {
	agreed, err := w.askAll(ctx)
	if err == nil && !slices.Equal(agreed.leaders, w.leaders) {
		return Transientf("a coordinator has just moved")
	}
	return err
}

// knownCoordinators is what a broker tells of the watched topics.
type knownCoordinators struct {
	leaders []string // of each partition, with their epochs
	hidden  []string
}

func (w *CoordinatorWatch) askAll(ctx context.Context) (agreed knownCoordinators, _ error) {
	brokers := slices.Sorted(maps.Keys(w.view.Brokers))
	if len(brokers) == 0 {
		return agreed, Transientf("the cluster has no live broker")
	}
	answers := scatter.Ask(brokers, len(brokers), func(id int32) (knownCoordinators, error) { return w.ask(ctx, id) }).Gather()
	for _, answer := range answers {
		if answer.Err != nil {
			return agreed, answer.Err
		}
		agreed.leaders, agreed.hidden = answer.Value.leaders, append(agreed.hidden, answer.Value.hidden...)
		if !slices.Equal(agreed.leaders, answers[0].Value.leaders) {
			return agreed, Transientf("the brokers disagree on the coordinators")
		}
	}
	return agreed, nil
}

func (w *CoordinatorWatch) ask(ctx context.Context, broker int32) (known knownCoordinators, _ error) {
	own, err := w.at(broker).View(ctx, w.topics...)
	if err != nil {
		return known, err
	}
	for _, name := range slices.Sorted(maps.Keys(own.Topics)) {
		t := own.Topics[name]
		switch t.ErrorCode {
		case 0, kerr.UnknownTopicOrPartition.Code:
		case kerr.TopicAuthorizationFailed.Code:
			known.hidden = append(known.hidden, name)
		default:
			return known, fmt.Errorf("describing %s: %w", name, kerr.ErrorForCode(t.ErrorCode))
		}
		for _, p := range t.Partitions {
			if w.view.Brokers[p.Leader] == "" {
				return known, Transientf("%s-%d has no leader; start the brokers that are down", name, p.Partition)
			}
			known.leaders = append(known.leaders, fmt.Sprint(name, p.Partition, p.Leader, p.LeaderEpoch))
		}
	}
	return known, nil
}
