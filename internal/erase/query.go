package erase

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/replica/stray"
)

// The operations of a Query.
const (
	OpList   = "list"   // lists the requests
	OpState  = "state"  // Eraser.State, and the topic's requests that this broker has applied
	OpCount  = "count"  // Eraser.Count
	OpVerify = "verify" // Eraser.Verify
	OpStrays = "strays" // removes the directories in Query.Remove, and lists the partition directories that are not replicas

	OpCheckTombstones = "check-tombstones" // fails if schema validation would refuse one of Query.Tombstones
)

// A Query is the JSON body of a private.EraseKey request.
type Query struct {
	Op      string   `json:"op"`
	TopicID [16]byte `json:"topic_id"`
	Scan    string   `json:"scan,omitempty"` // the name of the scan, chosen by the client
	Salt    string   `json:"salt,omitempty"`
	Digests []byte   `json:"digests,omitempty"`
	Remove  []string `json:"remove,omitempty"` // the paths of stray directories

	Tombstones []Tombstone `json:"tombstones,omitempty"`
}

// An Answer is the JSON body of the response to a Query.
type Answer struct {
	Code     int16             `json:"code,omitempty"` // a Kafka error code
	Message  string            `json:"message,omitempty"`
	Requests []Summary         `json:"requests,omitempty"`
	Replicas []Replica         `json:"replicas,omitempty"`
	Strays   []stray.Directory `json:"strays,omitempty"` // Message says what was not searched or not removed
	// Unreached answers OpVerify. It has a sentence for each copy of the topic that is known to be outside the cluster.
	Unreached []string `json:"unreached,omitempty"`
	// TopicCopies and Origins answer OpState.
	TopicCopies []TopicCopy `json:"topic_copies,omitempty"`
	Origins     []Origin    `json:"origins,omitempty"`
	Progress
}

// A Summary describes a request without its keys.
type Summary struct {
	ID           string   `json:"id"`
	Topic        string   `json:"topic"`
	TopicID      [16]byte `json:"topic_id"`
	TopicDeleted bool     `json:"topic_deleted,omitempty"`
	Time         int64    `json:"time"`
	Keys         int      `json:"keys"`
}

// Answer answers a query. allowed says whether the client may erase from a topic.
func (e *Eraser) Answer(ctx context.Context, q Query, allowed func(topic string) bool, check TombstoneCheck) (a Answer, err error) {
	if q.Op == OpStrays {
		return e.answerStrays(q.Remove, allowed), nil
	}
	img := e.o.Image.Load()
	topic := ""
	if t := img.TopicByID(q.TopicID); t != nil {
		topic = t.Name
	}
	for _, r := range e.o.Requests(img).Requests {
		ofTopic := r.TopicID == q.TopicID
		if ofTopic {
			topic = r.Topic // the request keeps the name of a deleted topic
		}
		listed := (q.Op == OpState && ofTopic) || (q.Op == OpList && allowed(r.Topic))
		if listed {
			deleted := img.TopicByID(r.TopicID) == nil
			summary := Summary{ID: r.ID, Topic: r.Topic, TopicID: r.TopicID, TopicDeleted: deleted, Time: r.Time, Keys: r.Keys()}
			a.Requests = append(a.Requests, summary)
		}
	}
	const nameMax = 64
	request := &erasedkeys.Request{TopicID: q.TopicID, Salt: q.Salt, Digests: q.Digests}
	switch {
	case q.Op == OpList:
	case topic == "":
		err = fmt.Errorf("no topic has the id %s: %w", kmeta.UUID(q.TopicID), kerr.UnknownTopicID)
	case !allowed(topic):
		return Answer{}, fmt.Errorf("erasing needs Delete on the topic: %w", kerr.TopicAuthorizationFailed)
	case q.Op == OpState:
		a.Replicas, a.TopicCopies = e.State(ctx, q.TopicID), topicCopies(img, topic, q.TopicID)
		a.Origins = origins(img, topic)
	case q.Op == OpCount && len(q.Scan)+len(q.Salt) <= nameMax && request.CheckKeys() == nil:
		a.Progress, err = e.Count(ctx, q.Scan, request)
	case q.Op == OpVerify && len(q.Scan) <= nameMax:
		a.Progress, err = e.Verify(ctx, q.Scan, topic, q.TopicID)
		a.Unreached = unreached(img, q.TopicID)
		if a.Done {
			a.Copies = slices.Concat(a.Copies, unerasedCopies(img, e.o.Requests(img), q.TopicID))
		}
	case q.Op == OpCheckTombstones:
		err = check(ctx, topic, q.tombstoneKeys)
	default:
		err = fmt.Errorf("unknown or malformed erase operation %.64q: %w", q.Op, kerr.InvalidRequest)
	}
	return a, err
}

func (e *Eraser) answerStrays(remove []string, allowed func(topic string) bool) Answer {
	var failed error
	if len(remove) > 0 {
		failed = e.o.Strays.Remove(remove, allowed)
	}
	all, err := e.o.Strays.List()
	all = slices.DeleteFunc(all, func(d stray.Directory) bool { return !allowed(d.Topic) })
	return Answer{Strays: all, Message: errorText(errors.Join(failed, err))}
}
