package api

import (
	"cmp"
	"context"
	"path"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire"
)

// DescribeLogDirs, versions 1-5: v3 adds a top-level error, v4 the volume's sizes, v5 whether a directory is cordoned.
// Null topics mean all partitions; the directories are listed in either case.

func (h *Data) handleDescribeLogDirs(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.DescribeLogDirsRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.DescribeLogDirsResponse)
	var wanted map[string][]int32
	if r.Topics != nil {
		wanted = map[string][]int32{}
		for _, t := range r.Topics {
			wanted[t.Topic] = append(wanted[t.Topic], t.Partitions...)
		}
		for _, partitions := range wanted {
			slices.Sort(partitions)
		}
	}
	showsCordons := h.Image().MetadataVersion() >= metadata.CordonLevel
	for _, d := range h.LogDirs() {
		rd := kmsg.NewDescribeLogDirsResponseDir()
		rd.Dir = d.Path
		rd.TotalBytes = d.Usage.Total
		rd.UsableBytes = d.Usage.Usable
		if abs, err := filepath.Abs(d.Path); err == nil { // Kafka reports absolute paths
			rd.Dir = abs
		}
		if d.Err != nil {
			rd.ErrorCode = kerr.KafkaStorageError.Code
			rd.TotalBytes = -1
			rd.UsableBytes = -1
			resp.Dirs = append(resp.Dirs, rd)
			continue
		}
		rd.IsCordoned = d.Cordoned && showsCordons
		rd.Topics = h.describeLogs(d.Path, wanted)
		resp.Dirs = append(resp.Dirs, rd)
	}
	return wire.Reply(resp)
}

func has(sorted []int32, partition int32) bool {
	_, found := slices.BinarySearch(sorted, partition)
	return found
}

// describeLogs describes the logs of a directory, sorted by topic and partition. wanted has sorted partition numbers by topic,
// or is nil for all logs.
func (h *Data) describeLogs(dir string, wanted map[string][]int32) []kmsg.DescribeLogDirsResponseDirTopic {
	type row struct {
		tp        storage.TopicPartition
		size, lag int64
		future    bool
	}
	var rows []row
	add := func(in string, r row) {
		if path.Clean(in) == path.Clean(dir) && (wanted == nil || has(wanted[r.tp.Topic], r.tp.Partition)) {
			rows = append(rows, r)
		}
	}
	for _, f := range h.Mover.FutureLogs() {
		add(f.Dir, row{f.Partition, f.Size, f.OffsetLag, true})
	}
	for _, p := range h.Replicas.Partitions() {
		if log := p.Log(); log != nil {
			add(path.Dir(log.Dir()), row{p.TopicPartition(), log.Size(), max(0, int64(p.HighWatermark()-log.EndOffset())), false})
		}
	}
	slices.SortFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(a.tp.Topic, b.tp.Topic), cmp.Compare(a.tp.Partition, b.tp.Partition))
	})
	var topics []kmsg.DescribeLogDirsResponseDirTopic
	for _, row := range rows {
		if len(topics) == 0 || topics[len(topics)-1].Topic != row.tp.Topic {
			t := kmsg.NewDescribeLogDirsResponseDirTopic()
			t.Topic = row.tp.Topic
			topics = append(topics, t)
		}
		p := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		p.Partition = row.tp.Partition
		p.Size = row.size
		p.OffsetLag = row.lag
		p.IsFuture = row.future
		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return topics
}
