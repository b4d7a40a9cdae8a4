package metadata

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/kmeta"
)

// A client says that a topic gets the records of another by IncrementalAlterConfigs on the copy, with one of these configs and the
// original's name. They are never stored for the topic, and Kafka's controller refuses them.
const (
	CopyOfConfig        = "quire.copy.of"
	SharedCopyOfConfig  = "quire.shared.copy.of"
	DeadLettersOfConfig = "quire.dead.letters.of"
)

const sharedSuffix, deadLettersSuffix = " shared", " dead-letters"

// An Original is a topic whose records were copied into another topic of the cluster, directly or through a third one.
// It is stored before the first record, and for as long as the copy exists. An erasure from the topic with the ID is for the copy too.
type Original struct {
	Name string     `json:"name"`
	ID   kmeta.UUID `json:"id"`
	// DeadLetters means that the copy has its records as dead letters. Reading the copy then needs Read on Name too.
	DeadLetters bool `json:"dead_letters,omitempty"`
	// Shared means that its records were added to others, in which the same key may mean something else.
	Shared bool `json:"shared,omitempty"`
}

// Config returns the state config that stores o for a copy.
func (o Original) Config(copyID kmeta.UUID) StateConfig {
	c := StateConfig{Key: OriginalPrefix + copyID.String() + "." + o.Name, Value: o.ID.String()}
	if o.Shared {
		c.Value += sharedSuffix
	}
	if o.DeadLetters {
		c.Value += deadLettersSuffix
	}
	return c
}

// parseOriginals returns the originals by the id of their copy, in the order of their names.
func parseOriginals(configs map[string]string) map[kmeta.UUID][]Original {
	all := map[kmeta.UUID][]Original{}
	for key, value := range configs {
		rest, isOriginal := strings.CutPrefix(key, OriginalPrefix)
		if !isOriginal {
			continue
		}
		copyText, name, _ := strings.Cut(rest, ".")
		idText, deadLetters := strings.CutSuffix(value, deadLettersSuffix)
		idText, shared := strings.CutSuffix(idText, sharedSuffix)
		copyID, badCopy := kmeta.ParseUUID(copyText)
		id, badID := kmeta.ParseUUID(idText)
		if badCopy == nil && badID == nil {
			all[copyID] = append(all[copyID], Original{name, id, deadLetters, shared})
		}
	}
	for _, originals := range all {
		slices.SortFunc(originals, func(a, b Original) int { return cmp.Compare(a.Name, b.Name) })
	}
	return all
}

// Originals returns the originals of a topic. The caller must not change them.
func (i *Image) Originals(topic string) []Original {
	if len(i.state.originals) == 0 {
		return nil
	}
	t := i.Topic(topic)
	if t == nil {
		return nil
	}
	return i.state.originals[t.ID]
}

// CopiesOf returns the topics that have records of a topic, in the order of their names.
func (i *Image) CopiesOf(id kmeta.UUID) (copies []*Topic) {
	for copyID, originals := range i.state.originals {
		t := i.TopicByID(copyID)
		if t != nil && slices.ContainsFunc(originals, func(o Original) bool { return o.ID == id }) {
			copies = append(copies, t)
		}
	}
	slices.SortFunc(copies, func(a, b *Topic) int { return cmp.Compare(a.Name, b.Name) })
	return copies
}

// WithOriginals returns have with added ones. The newer id of a name wins, and a name keeps its marks.
func WithOriginals(have []Original, added ...Original) []Original {
	all := slices.Clone(have)
	for _, o := range added {
		at := slices.IndexFunc(all, func(known Original) bool { return known.Name == o.Name })
		if at < 0 {
			all = append(all, o)
			continue
		}
		all[at].ID, all[at].DeadLetters, all[at].Shared = o.ID, all[at].DeadLetters || o.DeadLetters, all[at].Shared || o.Shared
	}
	return all
}
