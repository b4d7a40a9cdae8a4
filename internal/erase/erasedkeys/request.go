package erasedkeys

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
)

const (
	// KeysMax bounds the keys of one request.
	KeysMax = 50_000
	// DigestSize is the size of a Digest in bytes.
	DigestSize = 16
	// partBytes is the most JSON that one config holds. It is below Kafka's limit for the value of a config.
	partBytes = 30_000
	version   = 1
)

// A Digest is the salted hash of a key. Requests hold digests so that they do not reveal the erased keys.
type Digest [DigestSize]byte

// DigestOf returns the start of the SHA-256 of the salt and the key. keeps I1
func DigestOf(salt string, key []byte) Digest {
	var buf [128]byte
	sum := sha256.Sum256(append(append(buf[:0], salt...), key...))
	return Digest(sum[:DigestSize])
}

// A Position orders the batches of all replicas of a partition, even of those that have diverged.
type Position struct {
	Epoch  Epoch  `json:"epoch"`
	Offset Offset `json:"offset"`
}

func (p Position) before(end Position) bool {
	if p.Epoch != end.Epoch {
		return p.Epoch < end.Epoch
	}
	return p.Offset < end.Offset
}

// A Request asks to erase keys from one topic. It is immutable.
type Request struct {
	ID      string     `json:"-"`
	Version int        `json:"version"`
	Topic   string     `json:"topic"`
	TopicID [16]byte   `json:"topic_id"`
	Time    int64      `json:"time"` // ms
	Salt    string     `json:"salt"`
	Ends    []Position `json:"ends"`    // by partition; nil covers every batch
	Digests []byte     `json:"digests"` // concatenated
	// Copied means that it was made in another cluster, whose id is its Salt. It covers only batches below the offset of an end, because
	// later ones may have an earlier leader epoch here.
	Copied bool `json:"copied,omitempty"`
	// Copies are the ids of the topics that had records of this topic when the request was made. Each needs a request for the same keys.
	Copies [][16]byte `json:"copies,omitempty"`
	// Replaces are the ids of the deleted topics whose records this topic had when the request was made. See Registry.ForRestore.
	Replaces [][16]byte `json:"replaces,omitempty"`
	// Repeats means that this is such a request, and so lists no Copies itself.
	Repeats bool `json:"-"`
}

// Keys returns the number of keys in the request.
func (r *Request) Keys() int { return len(r.Digests) / DigestSize }

// Unbounded returns a copy that covers every batch.
func (r Request) Unbounded() *Request {
	r.Ends = nil
	return &r
}

// covers reports whether the request applies to a batch that begins at a position.
// Messages of formats 0 and 1 have the leader epoch -1. keeps I2
func (r *Request) covers(partition int32, at Position) bool {
	if r.Ends == nil {
		return true
	}
	if int(partition) >= len(r.Ends) {
		return false
	}
	end := r.Ends[partition]
	return at.before(end) && (!r.Copied || at.Offset < end.Offset)
}

// Configs encodes the request as configs named <prefix><ID>.0, <prefix><ID>.1 and so on. Their joined values are the request's JSON.
func (r Request) Configs(prefix string) (map[string]string, error) {
	r.Version = version
	text, err := json.Marshal(r)
	configs := map[string]string{}
	for part := range slices.Chunk(text, partBytes) {
		configs[prefix+r.ID+"."+strconv.Itoa(len(configs))] = string(part)
	}
	return configs, err
}

// StoredBytes returns the size of all requests among configs, and the size of those for one topic name. It need not decode the
// requests, because Configs puts the topic near the start of the first part.
func StoredBytes(prefix string, configs map[string]string, topic string) (all, ofTopic int) {
	start := fmt.Sprintf(`{"version":%d,"topic":%q,`, version, topic)
	for key, value := range configs {
		rest, isRequest := strings.CutPrefix(key, prefix)
		if !isRequest {
			continue
		}
		all += len(value)
		id, _, _ := strings.Cut(rest, ".")
		if strings.HasPrefix(configs[prefix+id+".0"], start) {
			ofTopic += len(value)
		}
	}
	return all, ofTopic
}

var validID = lazy.Regexp(`^[0-9a-z-]{1,40}$`)

// Parse returns the requests among configs, oldest first. It skips invalid requests, and names them in the error.
func Parse(prefix string, configs map[string]string) (requests []*Request, _ error) {
	ids := map[string]bool{}
	for key := range configs {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			id, _, _ := strings.Cut(rest, ".")
			ids[id] = true
		}
	}
	var errs []error
	for id := range ids {
		var text []byte
		for n := 0; configs[prefix+id+"."+strconv.Itoa(n)] != ""; n++ {
			text = append(text, configs[prefix+id+"."+strconv.Itoa(n)]...)
		}
		if r, err := decode(id, text); err != nil {
			errs = append(errs, fmt.Errorf("erase request %.40q: %w", id, err))
		} else {
			requests = append(requests, r)
		}
	}
	slices.SortFunc(requests, func(a, b *Request) int { return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.ID, b.ID)) })
	return requests, errors.Join(errs...)
}

func decode(id string, text []byte) (*Request, error) {
	r := &Request{ID: id}
	switch err := json.Unmarshal(text, r); {
	case err != nil:
		return nil, err
	case r.Version != version:
		return nil, fmt.Errorf("it has version %d, and this release reads %d", r.Version, version)
	case !validID().MatchString(id) || len(r.Ends) == 0:
		return nil, errors.New("its id is invalid, or it names no partition")
	}
	return r, r.CheckKeys()
}

// CheckKeys checks the number of digests.
func (r *Request) CheckKeys() error {
	if r.Keys() == 0 || r.Keys() > KeysMax || len(r.Digests)%DigestSize != 0 {
		return fmt.Errorf("a request takes 1 to %d keys", KeysMax)
	}
	return nil
}
