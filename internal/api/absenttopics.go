package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// ErrBehind means that a broker knows of committed metadata that it does not have yet.
var ErrBehind = errors.New("this broker's metadata is behind that of the active controller")

// catchUpTimeout bounds how long Metadata waits to learn whether a topic exists.
const catchUpTimeout = time.Second

// confirmAbsence lets this broker catch up before it calls a topic unknown, and returns the error code for one that is still missing.
// If librdkafka hears of a topic from one broker, and then from another that it is unknown, it assigns none of its partitions until
// its next refresh, five minutes later. Without an answer from the active controller, the topic is unknown, as in Kafka.
func (h *Metadata) confirmAbsence(ctx context.Context, req *wire.Request, r *kmsg.MetadataRequest) int16 {
	img := h.Image()
	isMissing := func(t kmsg.MetadataRequestTopic) bool {
		return t.Topic != nil && img.Topic(*t.Topic) == nil && req.Has(acl.Describe, acl.Topic, *t.Topic)
	}
	creates := r.AllowAutoTopicCreation && h.autoCreate // which asks the active controller anyway
	borrows := h.Outdated != nil && h.Outdated()        // so it asks another broker, and cannot catch up soon
	if h.CatchUp == nil || creates || borrows || !slices.ContainsFunc(r.Topics, isMissing) {
		return kerr.UnknownTopicOrPartition.Code
	}
	req.Waits()
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	err := h.CatchUp(ctx)
	if err != nil {
		h.Log.Debug("it is not certain that a requested topic is absent", "error", err)
	}
	if errors.Is(err, ErrBehind) {
		return kerr.LeaderNotAvailable.Code
	}
	return kerr.UnknownTopicOrPartition.Code
}
