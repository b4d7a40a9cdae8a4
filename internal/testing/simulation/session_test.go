package simulation

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// readInSession is a consumer of all topics in one fetch session, in which partitions become idle. The session must report
// what a fetch without one has found just before.
func (w *workload) readInSession() func() {
	var broker, id, epoch int32
	next, sent := map[string]int64{}, map[string]int64{}
	ids := map[string][16]byte{}
	for _, topic := range topics {
		ids[topic] = w.topicID(topic)
	}
	// fetch returns the topics in the response. After an error it returns all, and the next request begins a new session.
	fetch := func() (answered []string) {
		req := kmsg.NewPtrFetchRequest()
		req.SessionID, req.SessionEpoch = id, epoch
		for _, topic := range topics {
			if p := kmsg.NewFetchRequestTopicPartition(); epoch == 0 || sent[topic] != next[topic] {
				p.FetchOffset, p.PartitionMaxBytes, sent[topic] = next[topic], 1<<20, next[topic]
				req.Topics = append(req.Topics, kmsg.FetchRequestTopic{TopicID: ids[topic], Partitions: []kmsg.FetchRequestTopicPartition{p}})
			}
		}
		resp, err := req.RequestWith(w.t.Context(), route{w.cluster, broker})
		if err != nil || resp.ErrorCode != 0 || resp.SessionID == 0 {
			id, epoch = 0, 0
			return topics
		}
		id, epoch = resp.SessionID, epoch+1
		for _, t := range resp.Topics {
			topic := topics[slices.IndexFunc(topics, func(name string) bool { return ids[name] == t.TopicID })]
			_, end, err := decode(t.Partitions[0].RecordBatches)
			if err != nil {
				w.t.Errorf("SAFETY: %s: %v", topic, err)
			}
			answered, next[topic] = append(answered, topic), max(next[topic], end)
		}
		return answered
	}
	for turn := 0; w.pause(700); turn++ {
		topic := topics[turn%len(topics)]
		if replicas := append(slices.Clone(w.partition(topic).Replicas), w.leader(topic)); epoch == 0 {
			broker = replicas[turn/len(topics)%len(replicas)]
		}
		from := next[topic]
		r, err := w.fetch(broker, topic, from, nil)
		if answered := fetch(); err == nil && len(r.RecordBatches) > 0 && !slices.Contains(answered, topic) {
			w.t.Errorf("SAFETY: broker %d has records of %s at offset %d, and a fetch session leaves them out", broker, topic, from)
		}
		fetch() // it finds nothing new, so the partitions become idle
	}
	return func() {}
}
