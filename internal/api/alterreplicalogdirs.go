package api

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// AlterReplicaLogDirs, versions 1-2. The response says that a move was accepted; DescribeLogDirs shows its progress.

// fileNameMax is the longest name that file systems take.
const fileNameMax = 255

func (h *Data) alterReplicaLogDirs(_ context.Context, r *kmsg.AlterReplicaLogDirsRequest) *kmsg.AlterReplicaLogDirsResponse {
	dirs := map[string]*logdir.DirInfo{}
	for _, d := range h.LogDirs() {
		dirs[d.Path] = &d
		if abs, err := filepath.Abs(d.Path); err == nil {
			dirs[abs] = &d
		}
	}
	targets := map[string]map[int32]*logdir.DirInfo{} // the last mention of a partition counts
	for _, d := range r.Dirs {
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				if targets[t.Topic] == nil {
					targets[t.Topic] = map[int32]*logdir.DirInfo{}
				}
				targets[t.Topic][p] = dirs[d.Dir]
			}
		}
	}
	resp := r.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	for _, topic := range slices.Sorted(maps.Keys(targets)) {
		t := kmsg.AlterReplicaLogDirsResponseTopic{Topic: topic}
		for _, p := range slices.Sorted(maps.Keys(targets[topic])) {
			code := h.moveReplica(storage.TopicPartition{Topic: strings.Clone(topic), Partition: p}, targets[topic][p])
			t.Partitions = append(t.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: p, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// moveReplica checks in Kafka's order. dir is nil if it is not in log.dirs.
func (h *Data) moveReplica(tp storage.TopicPartition, dir *logdir.DirInfo) int16 {
	topic := h.Image().Topic(tp.Topic)
	p := h.Replicas.Partition(tp.Topic, tp.Partition)
	switch {
	case len(tp.Topic) > fileNameMax || len(logfile.FormatDirName(tp, logfile.DirFuture)) > fileNameMax:
		return codeInvalidTopic
	case dir == nil:
		return kerr.LogDirNotFound.Code
	case dir.Err != nil:
		return codeKafkaStorageError
	case dir.Cordoned:
		return kerr.InvalidReplicaAssignment.Code
	case topic == nil || tp.Partition < 0 || int(tp.Partition) >= len(topic.Partitions):
		h.Mover.Prefer(tp, dir.Path)
		return codeUnknownTopicOrPartition
	case p == nil:
		h.Mover.Prefer(tp, dir.Path)
		return kerr.ReplicaNotAvailable.Code
	}
	log := p.Log()
	if log == nil {
		return codeKafkaStorageError
	}
	h.Mover.Move(log, dir.Path)
	return codeNone
}

func refuseMoves(r *kmsg.AlterReplicaLogDirsRequest, code int16) *kmsg.AlterReplicaLogDirsResponse {
	resp := r.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	for _, d := range r.Dirs {
		for _, t := range d.Topics {
			rt := kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				rt.Partitions = append(rt.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: p, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, rt)
		}
	}
	return resp
}
