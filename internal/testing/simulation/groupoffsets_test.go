package simulation

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/kmeta"
)

// stableOffsets returns where the application's group resumes, and leaves out partitions with a pending offset.
func (a *application) stableOffsets(as identity, partitions []topicPartition) (map[topicPartition]int64, error) {
	group := kmsg.OffsetFetchRequestGroup{Group: applicationGroup, MemberID: &as.id, MemberEpoch: as.epoch}
	for _, tp := range partitions {
		group.Topics = append(group.Topics, kmsg.OffsetFetchRequestGroupTopic{TopicID: a.topicID(tp.topic), Partitions: []int32{tp.partition}})
	}
	req := &kmsg.OffsetFetchRequest{RequireStable: true, Groups: []kmsg.OffsetFetchRequestGroup{group}}
	resp, err := req.RequestWith(a.t.Context(), a.groups())
	if err != nil {
		return nil, err
	}
	offsets := map[topicPartition]int64{}
	for i, t := range resp.Groups[0].Topics {
		if answer := t.Partitions[0]; answer.ErrorCode == 0 {
			offsets[partitions[i]] = max(answer.Offset, 0)
		}
	}
	return offsets, kerr.ErrorForCode(resp.Groups[0].ErrorCode)
}

// commitChecked commits an offset, in the producer's transaction if there is one, and checks that the ISR has it.
func (a *application) commitChecked(as identity, txn *producer, tp topicPartition, offset int64) error {
	via := a.groups()
	watch := a.watchISR(via.broker, coordinator.OffsetsTopic, 0)
	if err := a.commitOffset(via, as, txn, tp, offset); err != nil {
		return err
	}
	want := kmeta.OffsetCommitKey{Group: applicationGroup, Topic: tp.topic, Partition: tp.partition}
	watch.expectState(fmt.Sprintf("offset %d of %v", offset, tp), kmeta.OffsetsLog, func(key kmeta.Key, value kmeta.Value) bool {
		k, isOffset := key.(*kmeta.OffsetCommitKey)
		return isOffset && *k == want && value.(*kmeta.OffsetCommitValue).Offset == offset
	})
	return nil
}

func (a *application) commitOffset(via route, as identity, txn *producer, tp topicPartition, offset int64) error {
	if txn == nil {
		resp, err := (&kmsg.OffsetCommitRequest{
			Group: applicationGroup, MemberID: as.id, InstanceID: as.instance, Generation: as.epoch,
			Topics: []kmsg.OffsetCommitRequestTopic{{
				TopicID:    a.topicID(tp.topic),
				Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: tp.partition, Offset: offset, LeaderEpoch: -1}},
			}},
		}).RequestWith(a.t.Context(), via)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	resp, err := (&kmsg.TxnOffsetCommitRequest{
		Group: applicationGroup, MemberID: as.id, InstanceID: as.instance, Generation: as.epoch,
		TransactionalID: *txn.transaction, ProducerID: txn.id, ProducerEpoch: txn.epoch,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: tp.topic, TopicID: a.topicID(tp.topic),
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: tp.partition, Offset: offset, LeaderEpoch: -1}},
		}},
	}).RequestWith(a.t.Context(), via)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}
