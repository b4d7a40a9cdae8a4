package erase

import (
	"slices"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A TopicCopy is another topic of the cluster that has records of a topic; see metadata.Original. It needs erase requests of its own.
type TopicCopy struct {
	Topic string   `json:"topic"`
	ID    [16]byte `json:"id"`
	// Shared means that it also has unrelated records or dead letters, in which the same key may mean something else.
	Shared bool `json:"shared,omitempty"`
}

// An Origin is a topic from which a topic was repartitioned or restored. An erasure from the copy deletes none of its records.
// Once it is deleted, the copy has replaced it, and the erasure also applies to its backups.
type Origin struct {
	Topic   string   `json:"topic"`
	ID      [16]byte `json:"id"`
	Deleted bool     `json:"deleted,omitempty"`
}

func origins(img *metadata.Image, topic string) (all []Origin) {
	for _, o := range img.Originals(topic) {
		if !o.DeadLetters {
			all = append(all, Origin{o.Name, o.ID, img.TopicByID(o.ID) == nil})
		}
	}
	return all
}

func topicCopies(img *metadata.Image, topic string, topicID kmeta.UUID) (all []TopicCopy) {
	copies := img.CopiesOf(topicID)
	related := map[string]bool{topic: true}
	for _, o := range img.Originals(topic) {
		related[o.Name] = true
	}
	for _, t := range copies {
		related[t.Name] = true
	}
	for _, t := range copies {
		shared := slices.ContainsFunc(img.Originals(t.Name), func(o metadata.Original) bool {
			return (o.Shared && o.ID == topicID) || (o.DeadLetters && !related[o.Name])
		})
		all = append(all, TopicCopy{t.Name, t.ID, shared})
	}
	return all
}

// unerasedCopies returns a place for each topic that was a copy when a request was made, and has no request for its keys.
func unerasedCopies(img *metadata.Image, g *erasedkeys.Registry, topicID kmeta.UUID) (places []Copy) {
	for _, t := range img.CopiesOf(topicID) {
		isMissing := func(r *erasedkeys.Request) bool {
			return r.TopicID == topicID && slices.Contains(r.Copies, [16]byte(t.ID)) && !g.HasRepeated(r, t.ID)
		}
		if slices.ContainsFunc(g.Requests, isMissing) {
			advice := "it has copies of the records: erase the keys there with quire erase --topic " + t.Name
			places = append(places, Copy{Partition: -1, Place: "topic " + t.Name, Error: advice})
		}
	}
	return places
}
