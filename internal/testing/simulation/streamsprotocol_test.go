package simulation

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

const repartitionTopic = "application-repartition"

// applicationTopology names each subtopology after its source topic, so that a task is a topicPartition.
var applicationTopology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
	{SubtopologyID: firstInput, SourceTopics: []string{firstInput}, RepartitionSinkTopics: []string{repartitionTopic}},
	{
		SubtopologyID:           repartitionTopic,
		RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: repartitionTopic, NumPartitions: 1, ReplicationFactor: 3}},
		StateChangelogTopics:    []kmsg.TopicInfo{{Topic: "application-changelog", ReplicationFactor: 3}},
		CopartitionGroups:       []kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup{{RepartitionSourceTopics: []int16{0}}},
	},
}}

// streamsProtocol is StreamsGroupHeartbeat.
type streamsProtocol struct {
	reconciler
	standbys      []kmsg.TaskIDs
	standbysMoved bool
	endpointEpoch int32
}

func newStreamsProtocol(m *member) groupProtocol {
	return &streamsProtocol{reconciler: reconciler{member: m}, standbys: []kmsg.TaskIDs{}}
}

func (s *streamsProtocol) heartbeat() error { return s.exchange(s.send) }

func (s *streamsProtocol) send(reportOwned bool) (epoch int32, assigned []topicPartition, _ error) {
	req := s.request(s.epoch)
	if s.epoch == 0 {
		req.Topology = applicationTopology
	}
	if s.full() {
		req.RebalanceTimeoutMillis, req.ProcessID = int32(sessionTimeout.Milliseconds()), &s.name
		req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: s.name, Port: 80}
	}
	if reportOwned || s.standbysMoved {
		req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, s.standbys, []kmsg.TaskIDs{}
		for topic, partitions := range byTopic(s.owned) {
			req.ActiveTasks = append(req.ActiveTasks, kmsg.TaskIDs{SubtopologyID: topic, Partitions: partitions})
		}
	}
	resp, err := req.RequestWith(s.t.Context(), s.groups())
	if err != nil {
		return 0, nil, err
	}
	if resp.ErrorCode != 0 {
		return 0, nil, failure(resp.ErrorCode, resp.ErrorMessage)
	}
	s.endpointEpoch, s.standbysMoved = resp.EndpointInformationEpoch, resp.ActiveTasks != nil
	switch {
	case resp.ActiveTasks != nil && s.epoch > 0:
		s.standbys = append([]kmsg.TaskIDs{}, resp.StandbyTasks...)
		assigned = tasks(resp.ActiveTasks)
	case req.ActiveTasks != nil: // the coordinator agrees with the report
		assigned = tasks(req.ActiveTasks)
	}
	return resp.MemberEpoch, assigned, nil
}

func tasks(ids []kmsg.TaskIDs) []topicPartition {
	all := []topicPartition{}
	for _, t := range ids {
		all = appendPartitions(all, t.SubtopologyID, t.Partitions)
	}
	return all
}

func (s *streamsProtocol) request(epoch int32) *kmsg.StreamsGroupHeartbeatRequest {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = applicationGroup, s.id, s.instance, epoch
	req.EndpointInformationEpoch = s.endpointEpoch
	return req
}

func (s *streamsProtocol) leave() {
	_, _ = s.request(s.leaveEpoch()).RequestWith(s.t.Context(), s.groups()) // if it fails, the session ends
}
