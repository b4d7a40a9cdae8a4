package private

import "encoding/json"

// MirrorTopic holds the progress of the mirror into a cluster. Only package mirror reads it.
const MirrorTopic = "__quire_mirror"

// A MirrorState says who may write to a topic. It is empty for a topic that no mirror has touched.
type MirrorState string

// A copy passes through the first four states. The state is the Origin of its writes, so each change fences the writer before it.
const (
	Mirroring MirrorState = "mirroring" // quire mirror run appends
	Promoting MirrorState = "promoting" // quire mirror promote appends
	Opening   MirrorState = "opening"   // the open transactions are being aborted, so the copy cannot be continued
	Promoted  MirrorState = "promoted"  // producers append
	Moved     MirrorState = "moved"     // the source of a promoted copy: only its open transactions can still end
)

// ReadOnly reports whether the topic refuses producers.
func (s MirrorState) ReadOnly() bool { return s != "" && s != Promoted }

// IsCopy reports whether another cluster decides the topic's offsets and transactions.
func (s MirrorState) IsCopy() bool { return s.ReadOnly() && s != Moved }

// A Mirror is what the metadata stores about a topic's part in a mirror. A name can have one too, which outlasts its topics:
// Mirroring reserves the name for a copy, and Promoted says that Cluster has handed it over.
type Mirror struct {
	State MirrorState `json:"state"`
	// Revision is 1 at first. The controller accepts a change only if it raises the revision by one.
	Revision int64 `json:"revision"`
	// Cluster is the id of the other cluster: the source of a copy, or the target of a moved topic.
	Cluster string `json:"cluster,omitempty"`
	// FormerSource is the source of a moved topic that was once a copy itself.
	FormerSource string `json:"former_source,omitempty"`
	// TopicID is the id of a copy's source topic. It is empty if the source has no topic ids.
	TopicID string `json:"topic_id,omitempty"`
	// Created is when the copy was created, in ms. A topic that was turned into a copy has one more than its source.
	Created int64 `json:"created,omitempty"`
	// Finding and Fix are what the brokers report about a copy. Stopped makes that a problem, and no warning.
	Finding string `json:"finding,omitempty"`
	Fix     string `json:"fix,omitempty"`
	Stopped bool   `json:"stopped,omitempty"`
}

// TakenFrom returns the cluster that has handed the topic over for good, which it has not if the topic has moved back there.
func (m Mirror) TakenFrom() (cluster string, taken bool) {
	if m.State == Moved {
		return m.FormerSource, m.Created > 0 && m.FormerSource != m.Cluster
	}
	return m.Cluster, m.State == Promoted
}

// Encode returns the text that the metadata stores.
func (m Mirror) Encode() (string, error) {
	text, err := json.Marshal(m)
	return string(text), err
}
