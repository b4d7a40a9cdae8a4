package transfer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
)

// A Point says how the offsets of a cut were read.
type Point string

const (
	Paused Point = "paused" // while Quire's transaction coordinators held back commits
	Idle   Point = "idle"   // the brokers cannot pause commits, but two readings were equal and no transaction was open
	Live   Point = "live"   // the brokers cannot pause commits, and were busy: the cut may have only a part of a transaction
)

// A Cut is the end offsets and the group offsets of one point in time.
type Cut struct {
	Time   time.Time // before the first offset was read
	Point  Point
	Pause  time.Duration // how long commits were paused
	Ends   Offsets
	Groups []Group

	// CoordinatorsHidden means that the client may not describe the offsets topic, and so cannot notice a coordinator that is down.
	CoordinatorsHidden bool
}

// TakeCut reads the committed offsets and then the high watermarks. With canPause, transaction commits are paused meanwhile. keeps I1
func (c *Cluster) TakeCut(ctx context.Context, v *client.View, logs []Log, id string, canPause bool) (*Cut, error) {
	brokers := v.Addresses()
	watch, err := c.watchCoordinators(ctx, v, kmeta.OffsetsLog.String(), kmeta.TransactionsLog.String())
	if err != nil {
		return nil, err
	}
	if canPause && len(watch.Hidden) > 0 {
		return nil, ResponseError(kerr.TopicAuthorizationFailed.Code, nil, "describing %s", watch.Hidden[0])
	}
	k := &Cut{Time: time.Now(), Point: Paused, CoordinatorsHidden: slices.Contains(watch.Hidden, kmeta.OffsetsLog.String())}
	read := func() (err error) {
		if k.Groups, err = c.GroupOffsets(ctx, brokers, logs, false); err == nil {
			k.Ends, err = c.ListOffsets(ctx, logs, client.HighWatermark)
		}
		return err
	}
	if canPause {
		err = c.withCommitsPaused(ctx, brokers, id, read)
		k.Pause = time.Since(k.Time)
	} else if err = read(); err == nil {
		k.Point, err = c.checkIdle(ctx, brokers, logs, k)
	}
	if err != nil {
		return nil, err
	}
	// The pause, or the listing of the groups, may have missed a coordinator that moved to another broker.
	if err := watch.CheckUnmoved(ctx); err != nil {
		return nil, RequestError(err, "reading the metadata")
	}
	return k, nil
}

// withCommitsPaused calls read while all brokers hold back transaction commits. It resumes the commits even if ctx has ended.
func (c *Cluster) withCommitsPaused(ctx context.Context, brokers []string, runID string, read func() error) error {
	name := runID + "/" + rand.Text()[:8]
	sendToAll := func(ctx context.Context, op string) error {
		return InParallel(brokers, func(_ int, address string) error {
			_, err := c.AskPrivate(ctx, address, private.BackupRequest{Op: op, Pause: name})
			return err
		})
	}
	err := sendToAll(ctx, private.BackupPause)
	if err == nil {
		err = read()
	}
	resumeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second) // by then the pause has expired anyway
	defer cancel()
	return cmp.Or(err, sendToAll(resumeCtx, private.BackupResume))
}

// checkIdle reads the offsets of a cut again. If none has changed and no transaction is open, the source was idle,
// so no transaction had written only some of its markers.
func (c *Cluster) checkIdle(ctx context.Context, brokers []string, logs []Log, k *Cut) (Point, error) {
	groups, err := c.GroupOffsets(ctx, brokers, logs, true)
	if errors.Is(err, kerr.UnstableOffsetCommit) {
		return Live, nil
	}
	if err != nil {
		return "", err
	}
	for _, b := range []client.Bound{client.LastStable, client.HighWatermark} {
		if ends, err := c.ListOffsets(ctx, logs, b); err != nil || !reflect.DeepEqual(ends, k.Ends) {
			return Live, err
		}
	}
	if !reflect.DeepEqual(groups, k.Groups) {
		return Live, nil
	}
	return Idle, nil
}

func (c *Cluster) watchCoordinators(ctx context.Context, v *client.View, topics ...string) (*client.CoordinatorWatch, error) {
	watch, err := client.WatchCoordinators(ctx, v, func(id int32) client.Requests { return c.At(v.Brokers[id]) }, topics...)
	return watch, RequestError(err, "reading the metadata")
}
