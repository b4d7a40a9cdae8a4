package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
)

// ListPartitionReassignments, version 0.
func (h *Metadata) handleListPartitionReassignments(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.ListPartitionReassignmentsRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	img := h.Image()
	if r.Topics == nil {
		for t := range img.Topics() {
			appendReassignments(resp, t, func(int32) bool { return true })
		}
	}
	for _, in := range r.Topics {
		if t := img.Topic(in.Topic); t != nil {
			appendReassignments(resp, t, func(p int32) bool { return slices.Contains(in.Partitions, p) })
		}
	}
	return wire.Reply(resp)
}

// appendReassignments appends the wanted partitions of a topic that are being reassigned.
func appendReassignments(resp *kmsg.ListPartitionReassignmentsResponse, t *metadata.Topic, wanted func(int32) bool) {
	out := kmsg.NewListPartitionReassignmentsResponseTopic()
	out.Topic = t.Name
	for i, p := range t.Partitions {
		reassigning := len(p.Adding) > 0 || len(p.Removing) > 0
		if !reassigning || !wanted(int32(i)) {
			continue
		}
		rp := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
		rp.Partition = int32(i)
		rp.Replicas = p.Replicas
		rp.AddingReplicas = p.Adding
		rp.RemovingReplicas = p.Removing
		out.Partitions = append(out.Partitions, rp)
	}
	if len(out.Partitions) > 0 {
		resp.Topics = append(resp.Topics, out)
	}
}
