package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// lowDisks tells the brokers whose disks are nearly full of each other. It is only in memory, because the metadata log may have no space.
type lowDisks struct {
	mu      lock.Mutex // a leaf
	reports map[int32]lowReport
}

type lowReport struct {
	directories []private.LowDirectory
	first, last time.Time
}

// exchange notes a broker's report. It returns those that others have made since that broker became low: an earlier one may be over.
func (l *lowDisks) exchange(broker int32, directories []private.LowDirectory, now time.Time) map[int32][]private.LowDirectory {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reports == nil {
		l.reports = map[int32]lowReport{}
	}
	maps.DeleteFunc(l.reports, func(_ int32, r lowReport) bool { return now.Sub(r.last) > private.LowReportLifetime })
	own, known := l.reports[broker]
	if !known {
		own.first = now
	}
	own.directories, own.last = directories, now
	l.reports[broker] = own
	others := map[int32][]private.LowDirectory{}
	for id, r := range l.reports {
		if id != broker && !r.last.Before(own.first) {
			others[id] = r.directories
		}
	}
	return others
}

// answerLowReport writes nothing, and waits for no write.
func (c *Controller) answerLowReport(req *private.LimitsRequest) private.LimitsResponse {
	img := c.Image()
	if _, err := registeredBroker(img, req.Broker, req.BrokerEpoch); err != nil {
		return private.LimitsResponse{ErrorCode: errorCode(err)}
	}
	resp := private.LimitsResponse{Offset: img.Offset(), Low: c.lowDisks.exchange(req.Broker, req.Low, time.Now())}
	if req.WantStarts {
		resp.Starts = committedStarts(img, req.Broker)
	}
	return resp
}

// committedStarts lists the partitions of a broker that have deleted records.
func committedStarts(img *metadata.Image, broker int32) (starts []private.CommittedStart) {
	for t := range img.Topics() {
		for i, p := range t.Partitions {
			if limits, known := p.Limits(); known && limits.Start > 0 && slices.Contains(p.Replicas, broker) {
				starts = append(starts, private.CommittedStart{
					TopicID: t.ID, Partition: int32(i), Start: limits.Start, Cause: limits.Cause,
				})
			}
		}
	}
	return starts
}
