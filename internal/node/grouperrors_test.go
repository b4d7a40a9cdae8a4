package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestGroupErrorsBeforeTheOffsetsTopicExists(t *testing.T) {
	c := &shareMember{dataClient: dialNode(t, dataNode(t, "", "group.coordinator.rebalance.protocols", "classic"))}
	c.expects(&kmsg.OffsetFetchRequest{Version: 2, Group: "g"}, kerr.NotCoordinator)
	c.expects(&kmsg.ConsumerGroupHeartbeatRequest{Group: "g"}, kerr.UnsupportedVersion)
}

func TestGroupErrorsOfOffsetFetchComeLast(t *testing.T) {
	n, c := shareNode(t)
	known, unknown := n.Image().Topic("t").ID, [16]byte{9}
	req := &kmsg.OffsetFetchRequest{Version: 10, Groups: []kmsg.OffsetFetchRequestGroup{{
		Group: "g", MemberEpoch: -1,
		Topics: []kmsg.OffsetFetchRequestGroupTopic{{TopicID: unknown, Partitions: []int32{0}}, {TopicID: known, Partitions: []int32{0}}},
	}}}
	var g kmsg.OffsetFetchResponseGroup
	must.Eventually(t, "the coordinator has loaded", func() bool {
		g = c.ask(req).(*kmsg.OffsetFetchResponse).Groups[0]
		return g.ErrorCode == 0
	})
	if len(g.Topics) != 2 || g.Topics[0].TopicID != known || g.Topics[1].Partitions[0].ErrorCode != kerr.UnknownTopicID.Code {
		t.Errorf("got %+v, want the known topic and then the unknown one", g.Topics)
	}
}

func TestGroupErrorsSayWhyShareGroupsAreDisabled(t *testing.T) {
	_, client := shareNode(t)
	c := &shareMember{dataClient: client}
	disable := []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "share.version", UpgradeType: 2}}
	c.expects(&kmsg.UpdateFeaturesRequest{Version: 1, FeatureUpdates: disable}, nil)
	beat := c.ask(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "q", MemberID: "m"}).(*kmsg.ShareGroupHeartbeatResponse)
	if beat.ErrorCode != kerr.UnsupportedVersion.Code || beat.ErrorMessage == nil {
		t.Errorf("ShareGroupHeartbeat: %+v", beat)
	}
	g := c.ask(&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{"q"}}).(*kmsg.ShareGroupDescribeResponse).Groups[0]
	if g.ErrorCode != kerr.UnsupportedVersion.Code || g.ErrorMessage == nil {
		t.Errorf("ShareGroupDescribe: %+v", g)
	}
}

func TestGroupErrorsOfAnInvalidShareFetch(t *testing.T) {
	n, c := shareNode(t)
	c.put("t", pack(t, nil, "a"))
	m := joinShare(t, n, "m", fromEarliest)
	negative, unknownMode := m.fetchRequest(), m.fetchRequest()
	negative.MaxRecords = -1
	unknownMode.ShareSessionEpoch, unknownMode.ShareAcquireMode = 0, 2
	m.expects(negative, kerr.InvalidRequest)
	m.expects(unknownMode, kerr.InvalidRequest)
	m.epoch = 0
	m.gets("0-0x1")
}
