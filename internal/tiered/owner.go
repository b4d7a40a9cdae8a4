package tiered

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// The owner object keeps a copy of a cluster from deleting the original's segments (I8). A copy may have the same cluster id, so
// the object also has a token that was first written to partition 0 of MetadataTopic. A copy lacks the tokens that were written
// after it was made. docs/decisions/0033-a-remote-store-has-one-owner.md has the reasons.

const (
	// AdoptKey is the broker setting that takes over a store from another cluster. Its value is that owner's token.
	AdoptKey = "remote.log.storage.adopt"

	ownerBytes      = 1024 // the object is padded, since a read needs its size
	challengeSuffix = ".challenge"
	tokenPrefix     = "quire-owner:" // begins the key of a token's record; the value is null, so other readers skip the record
	ownerPollMax    = 10 * time.Second
	catchUpTimeout  = 2 * time.Second // a health check waits for it
)

// A claim is the content of the owner object. The zero claim stands for a store without one.
type claim struct {
	ClusterID string         `json:"clusterId"`
	TopicID   string         `json:"metadataTopicId"`
	Token     string         `json:"token"`
	Offset    storage.Offset `json:"offset"` // of the token's record
	// The broker registration that holds the claim, and how often that broker looks for a challenge.
	Broker      int32 `json:"brokerId"`
	BrokerEpoch int64 `json:"brokerEpoch"`
	PollMs      int64 `json:"pollMs"`

	key string // of the owner object
}

// held reports whether the broker that wrote the claim still runs in the cluster of img. In a copy of the cluster it does not.
func (c claim) held(img *metadata.Image) bool {
	b := img.Broker(c.Broker)
	return b != nil && !b.Fenced && b.Epoch == c.BrokerEpoch
}

// A foreignError refuses a store that belongs to another cluster.
type foreignError struct{ owner, token string }

func (e foreignError) Error() string {
	return fmt.Sprintf("the remote store belongs to %s, so this cluster uploads and deletes nothing there. Give this cluster its own "+
		"remote.log.storage.url, with a copy of the objects. If the owner is gone for good, adopt the store with %s=%s",
		e.owner, AdoptKey, e.token)
}

func isForeign(err error) bool { return errors.As(err, new(foreignError)) }

// errClaimPending delays deletions until a running broker holds the claim, and uploads until this broker can check it. It is no failure.
var errClaimPending = errors.New("no running broker holds the claim on the remote store yet")

// errOwnerUnknown replaces a foreignError that this broker could not confirm.
var errOwnerUnknown = errors.New("this broker cannot confirm that the remote store belongs to its cluster. " +
	"It uploads and deletes nothing there until it has caught up with the controller quorum")

// An ownership is one broker's part in its cluster's claim on the store.
type ownership struct {
	ctx         context.Context
	store       objectstore.Store
	clusterID   string
	broker      int32
	poll        time.Duration
	image       func() *metadata.Image
	catalog     func(topicID kmeta.UUID) *catalog // of partition 0 of MetadataTopic
	adopt       func() string                     // the value of AdoptKey
	hasSegments func() bool                       // whether any log of this broker has remote segments
	catchUp     func(context.Context) error       // see Options.CatchUp

	reading singleflight.Group

	// Only maintain uses the fields below.
	challenged string // the token of the claim that this broker waits to replace
	waitUntil  time.Time
}

// permit returns nil if this broker may upload to the store or, with deleting, delete objects that others may have uploaded. keeps I8
func (o *ownership) permit(deleting bool) error {
	c, err := o.current()
	if err == nil && deleting && !c.held(o.image()) {
		return errClaimPending
	}
	return err
}

// refusal returns why this broker may not upload, unless it only has to learn that the first topic was tiered.
func (o *ownership) refusal() error {
	if err := o.permit(false); !errors.Is(err, errClaimPending) {
		return err
	}
	return nil
}

// current returns this cluster's claim on the store. Concurrent calls share one read.
func (o *ownership) current() (claim, error) {
	c, err, _ := o.reading.Do("", func() (any, error) { return o.readOrClaim() })
	return c.(claim), err
}

// readOrClaim reads and checks the store's claim. It claims a store that has no owner, unless no topic was ever tiered.
// It also claims the store of another cluster if AdoptKey names that owner's token.
func (o *ownership) readOrClaim() (claim, error) {
	topic := o.image().Topic(MetadataTopic)
	c, err := o.find(topic)
	if err != nil {
		return c, err
	}
	if c.Token == "" {
		if topic == nil {
			return c, nil
		}
		return o.renew(c.key)
	}
	err = o.check(c, topic)
	switch {
	case !isForeign(err):
	case o.adopt() == c.Token:
		return o.renew(c.key)
	case c.ClusterID == o.clusterID:
		return c, o.checkWithCurrentMetadata(c)
	}
	return c, err
}

// checkWithCurrentMetadata repeats check with metadata that is newer than c. Older metadata can lack MetadataTopic, or name a deposed
// leader of it, which lacks the latest tokens. A broker that has just been cut off does not know yet that its metadata is old.
func (o *ownership) checkWithCurrentMetadata(c claim) error {
	ctx, cancel := context.WithTimeout(o.ctx, catchUpTimeout)
	defer cancel()
	if err := o.catchUp(ctx); err != nil {
		return fmt.Errorf("%w: %v", errOwnerUnknown, err)
	}
	return o.check(c, o.image().Topic(MetadataTopic))
}

// find reads the owner object that applies to this cluster. Unrelated clusters may have shared a prefix before stores had owners.
// If such a cluster already has remote segments, it gets a separate owner object, named by the id of its MetadataTopic.
func (o *ownership) find(topic *metadata.Topic) (claim, error) {
	c, err := o.read(objectstore.OwnerKey, topic != nil)
	ofUnrelatedCluster := c.Token != "" && topic != nil && c.TopicID != topic.ID.String()
	if err != nil || !ofUnrelatedCluster {
		return c, err
	}
	own, err := o.read(objectstore.OwnerKey+"-"+topic.ID.String(), true)
	if err != nil || own.Token != "" || o.hasSegments() {
		return own, err
	}
	return c, nil
}

// read reads an owner object or a challenge. It returns a claim without a token if the object does not exist.
// S3 may answer a read of a missing object with Access Denied. With probeIfDenied, read believes that the object is missing
// only after a probe has shown that the store is accessible.
func (o *ownership) read(key string, probeIfDenied bool) (claim, error) {
	c := claim{key: key}
	text := make([]byte, ownerBytes)
	err := o.store.Read(o.ctx, key, 0, text)
	if errors.Is(err, objectstore.ErrDeniedOrMissing) && probeIfDenied {
		if err := objectstore.Probe(o.ctx, o.store, fmt.Sprint("owner-", o.broker)); err != nil {
			return c, errors.New(err.Error()) // drops a DamagedError, which would mean that a segment is lost
		}
		err = o.store.Read(o.ctx, key, 0, text)
	}
	switch {
	case objectstore.Damaged(err) || errors.Is(err, objectstore.ErrDeniedOrMissing):
		return c, nil
	case err == nil && (json.Unmarshal(text, &c) != nil || c.Token == ""):
		err = fmt.Errorf("the object %q in the remote store is corrupt: if no other cluster uses the store, delete that object", key)
	}
	return c, err
}

// check returns a foreignError unless this cluster wrote c.
func (o *ownership) check(c claim, topic *metadata.Topic) error {
	switch {
	case c.ClusterID != o.clusterID:
		return foreignError{"cluster " + c.ClusterID, c.Token}
	case topic == nil && c.Broker != o.broker && c.held(o.image()): // this broker's metadata is behind that of the holder
		return errClaimPending
	case topic == nil || c.TopicID != topic.ID.String():
		return foreignError{"a cluster with the same id and another " + MetadataTopic, c.Token}
	}
	tokens := o.catalog(topic.ID)
	if !tokens.hasToken(c.Token, c.Offset) {
		if err := tokens.refreshFully(o.ctx); err != nil {
			return err
		}
	}
	if !tokens.hasToken(c.Token, c.Offset) && !o.tokenWasLost(c) {
		return foreignError{"a cluster with the same id, of which this one is a copy or an older backup", c.Token}
	}
	return nil
}

// tokenWasLost reports whether the record of a claim's token was lost by damage to the log. Then its absence does not indicate a copy.
func (o *ownership) tokenWasLost(c claim) bool {
	return slices.ContainsFunc(o.image().Losses(), func(l metadata.StoredLoss) bool {
		damage := l.Cause == metadata.LossGap || l.Cause == metadata.LossCorruption
		return damage && l.TopicID == c.TopicID && l.Partition == 0 && l.From <= c.Offset && c.Offset < l.To
	})
}

// renew writes a claim with a new token and this broker as its holder. The store then refuses all existing copies of the cluster.
func (o *ownership) renew(key string) (claim, error) {
	img := o.image()
	topic := img.Topic(MetadataTopic)
	self := img.Broker(o.broker)
	if topic == nil || self == nil {
		return claim{}, nil // the first upload claims the store
	}
	c := claim{
		ClusterID: o.clusterID, TopicID: topic.ID.String(), Token: kmeta.RandomUUID().String(),
		Broker: o.broker, BrokerEpoch: self.Epoch, PollMs: o.poll.Milliseconds(), key: key,
	}
	var err error
	if c.Offset, err = o.catalog(topic.ID).append(o.ctx, record.Record{Key: []byte(tokenPrefix + c.Token)}); err != nil {
		return claim{}, err
	}
	return c, o.write(key, c)
}

func (o *ownership) write(key string, c claim) error {
	text, err := json.Marshal(c)
	if err != nil || len(text) > ownerBytes {
		return errors.Join(err, errors.New("the cluster id is too long for the owner object"))
	}
	return objectstore.PutBytes(o.ctx, o.store, key, append(text, bytes.Repeat([]byte{' '}, ownerBytes-len(text))...))
}

// maintain runs once in each poll interval, and takes over the claim if its holder has stopped. A holder that has stopped in this
// cluster may still run in the cluster that this one was copied from. So a broker first writes a challenge. A running holder answers
// it by renewing the claim, and the broker takes over only if none does.
func (o *ownership) maintain() error {
	c, err := o.current()
	if err != nil || c.Token == "" {
		return err
	}
	held := c.held(o.image())
	switch {
	case held && c.Broker == o.broker:
		challenge, err := o.read(c.key+challengeSuffix, false)
		if err == nil && challenge.Token == c.Token {
			_, err = o.renew(c.key)
		}
		return err
	case held:
		o.challenged = ""
	case o.challenged != c.Token:
		if err := o.write(c.key+challengeSuffix, c); err != nil {
			return err
		}
		// A holder's poll can be late by one interval.
		wait := 3*min(time.Duration(c.PollMs)*time.Millisecond, ownerPollMax) + time.Second
		o.challenged = c.Token
		o.waitUntil = time.Now().Add(wait)
	case time.Now().After(o.waitUntil):
		_, err = o.renew(c.key)
	}
	return err
}
