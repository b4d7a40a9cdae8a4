package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

const (
	idTime = "20060102T150405Z"
	// defaultPackBytes is the size of a fetch, and so of a pack. Memory is a small multiple of it.
	defaultPackBytes = 8 << 20
	putsAtOnce       = 4
	// A run saves its progress after this many packs, or after this time.
	packsPerProgress = 64
	progressEach     = time.Minute
	// roundsMax bounds the rounds that copied something and were still not the last.
	roundsMax = 100
)

type CreateOptions struct {
	Transfer
	Topics []string // nil: all, and the ACLs, quotas and users
	Full   bool     // reuse nothing of earlier backups
	// AcceptLoss says that topics were removed on purpose, so that this backup takes the place of those that have them.
	AcceptLoss bool

	packBytes, packsPerProgress int // for tests; 0 is the default
}

// Created is the result of Create.
type Created struct {
	*Manifest
	Parent   string // the backup that it continued, if any
	Written  int64  // bytes, of all objects
	Compared int64  // bytes that were read again, because no revision showed that their log was unchanged
}

// A creation is one run of Create. Its goroutine owns all but puts.
type creation struct {
	CreateOptions
	Created
	store   Store
	cluster *Cluster
	limit   *ratelimit.Limiter
	quire   bool // all brokers know Quire's requests

	sightings map[*Partition]*sighting

	puts      *errgroup.Group
	putsEnded context.Context
	packs     int // written by this run
	saved     struct {
		key   string
		packs int
		at    time.Time
	}
	copied int64 // bytes of batches
}

func (c *creation) warn(format string, args ...any) {
	const warningsMax = 100
	if text := fmt.Sprintf(format, args...); len(c.Warnings) < warningsMax && !slices.Contains(c.Warnings, text) {
		c.Warnings = append(c.Warnings, text)
	}
}

// Create makes a backup. It copies only what the newest backup, or a newer unfinished one, does not have.
func Create(ctx context.Context, cluster *Cluster, store Store, o CreateOptions) (*Created, error) {
	c := &creation{CreateOptions: o, store: store, cluster: cluster, limit: o.limiter(), sightings: map[*Partition]*sighting{}}
	var v *client.View
	err := cluster.retry(ctx, nil, func() (err error) {
		if v, err = cluster.view(ctx); err != nil {
			return err
		}
		foreign, err := cluster.foreignBroker(ctx, v)
		if c.quire = foreign == ""; err == nil {
			_, err = c.choose(ctx, v, v.Addresses()[0]) // a mistyped topic leaves no run behind
		}
		return err
	})
	if err == nil {
		err = cluster.retry(ctx, nil, func() error { return c.begin(ctx, v.ClusterID) })
	}
	if err != nil {
		return nil, err
	}
	c.puts, c.putsEnded = newPuts(ctx)
	c.saved.at = time.Now()
	rounds := 0
	progress := func() int64 { return c.copied + c.Compared }
	err = cluster.retry(ctx, progress, func() error {
		before, unanswered := progress(), cluster.Unanswered()
		err := c.round(ctx)
		if cluster.Unanswered() != unanswered { // a broker may have returned with another log in the same leader epoch
			c.forgetUnrevised()
		}
		if progress() > before && client.IsTransient(err) {
			if rounds++; rounds >= roundsMax {
				return fmt.Errorf("the cluster changes faster than it is copied, after %d rounds: %v", rounds, err)
			}
		}
		return err
	})
	if err != nil {
		if c.awaitPuts(ctx) == nil && ctx.Err() == nil && c.packs > c.saved.packs {
			err = errors.Join(err, c.saveProgress(ctx))
		}
		return nil, err
	}
	if err := c.finish(ctx); err != nil {
		return nil, err
	}
	loss, err := store.LossOf(ctx, c.ID)
	if err != nil {
		c.warn("The backup is good, but it was not compared with the earlier ones: %v", err)
	}
	if loss != nil {
		c.warn("In this backup %s. Prune keeps that backup. If the cluster has lost its data, restore with --backup %s. "+
			"If the topics were removed on purpose, back up once with --accept-loss.", loss, loss.Backup)
	}
	if c.quire && loss == nil { // after a loss the age rises, until it is a finding
		last := metadata.LastBackupConfig(c.Time)
		store := func() error { return cluster.setState(ctx, map[string]*string{last.Key: &last.Value}) }
		if err := cluster.retry(ctx, nil, store); err != nil {
			c.warn("The backup is good, but the cluster's metric of its age is not updated: %v", err)
		}
	}
	return &c.Created, nil
}

func newPuts(ctx context.Context) (*errgroup.Group, context.Context) {
	puts, ctx := errgroup.WithContext(ctx)
	puts.SetLimit(putsAtOnce)
	return puts, ctx
}

// awaitPuts waits for the packs that are being written. After a failure it always fails, since the manifest names that pack.
func (c *creation) awaitPuts(ctx context.Context) error {
	err := c.puts.Wait()
	if err == nil {
		c.puts, c.putsEnded = newPuts(ctx)
	}
	return err
}

func (c *creation) put(ctx context.Context, name string, content []byte) error {
	c.Written += int64(len(content))
	return objectstore.PutBytes(ctx, c.store, runKey(c.ID, name), content)
}

// begin finds what earlier runs have copied, and announces this one. keeps I2, I3
func (c *creation) begin(ctx context.Context, clusterID string) error {
	runs, err := c.store.runs(ctx, 1)
	if err != nil {
		return err
	}
	parent, m, err := c.store.newest(ctx, runs)
	if err != nil {
		return err
	}
	if parent != nil && m.ClusterID != clusterID {
		return fmt.Errorf("the store holds the backups of cluster %s, and this is cluster %s: give each cluster a directory or prefix of its own", m.ClusterID, clusterID)
	}
	if c.Parent = ""; parent == nil || c.Full {
		parent, m = nil, &Manifest{}
	} else {
		c.Parent = parent.id
	}
	// Ids give the order of backups, whatever the clock does.
	at := time.Now().UTC().Truncate(time.Second)
	if len(runs) > 0 {
		if last, err := time.Parse(idTime, runs[len(runs)-1].id[:len(idTime)]); err == nil && !at.After(last) {
			at = last.Add(time.Second)
		}
	}
	var random [4]byte
	rand.Read(random[:])
	c.Manifest = &Manifest{Format: FormatVersion, ID: fmt.Sprintf("%s-%x", at.Format(idTime), random), ClusterID: clusterID, Packs: m.Packs, Topics: m.Topics}
	c.LossAccepted = c.AcceptLoss
	start := started{Format: FormatVersion}
	for _, p := range m.Packs {
		start.Pins = append(start.Pins, p.Name)
	}
	content, err := json.Marshal(start)
	if err == nil {
		err = c.put(ctx, startedName, content)
	}
	if err != nil || parent == nil {
		return err
	}
	if runs, err = c.store.runs(ctx, 1); err != nil {
		return err
	}
	if !slices.ContainsFunc(runs, func(r *run) bool { return r.id == parent.id && r.has(startedName) && r.finished() == parent.finished() }) {
		return cmp.Or(c.store.Delete(ctx, runKey(c.ID, startedName)),
			client.Transientf("backup %s was pruned or finished meanwhile", parent.id))
	}
	listed, err := c.store.packs(ctx)
	if err != nil {
		return err
	}
	for t, p := range c.partitions {
		if slices.ContainsFunc(p.Extents, func(e Extent) bool { return listed[c.Packs[e.Pack].Name].Size != c.Packs[e.Pack].Size }) {
			c.warn("Backup %s lacks data of topic %s, which was copied again.", parent.id, t.Name)
			p.reset(p.Start)
		}
	}
	return nil
}

// newest returns the newest run that has a readable manifest or progress, and that.
func (s Store) newest(ctx context.Context, runs []*run) (*run, *Manifest, error) {
	for _, r := range slices.Backward(runs) {
		var names []string
		if r.finished() {
			names = []string{manifestName}
		} else if r.unfinished() {
			names = slices.DeleteFunc(slices.Sorted(maps.Keys(r.objects)), func(name string) bool { return !strings.HasPrefix(name, progressPrefix) })
		}
		for _, name := range slices.Backward(names) {
			if m, err := s.manifest(ctx, r, name); !objectstore.Damaged(err) {
				return r, m, err
			}
		}
	}
	return nil, nil, nil
}

// saveProgress lets a later run continue from here. The packs must have been awaited.
func (c *creation) saveProgress(ctx context.Context) error {
	c.dropUnusedPacks()
	content, err := (&Manifest{Format: c.Format, ID: c.ID, ClusterID: c.ClusterID, Packs: c.Packs, Topics: c.Manifest.Topics}).encode()
	if err != nil {
		return err
	}
	name, previous := fmt.Sprintf("%s%010d", progressPrefix, c.packs), c.saved.key
	if err := c.put(ctx, name, content); err != nil {
		return err
	}
	if c.saved.key, c.saved.packs, c.saved.at = runKey(c.ID, name), c.packs, time.Now(); previous == "" {
		return nil
	}
	return c.store.Delete(ctx, previous)
}

// finish makes the backup good. keeps I1
func (c *creation) finish(ctx context.Context) error {
	if err := c.awaitPuts(ctx); err != nil {
		return err
	}
	c.dropUnusedPacks()
	content, err := c.encode()
	if err != nil {
		return err
	}
	listed, err := c.store.packs(ctx)
	if err == nil {
		err = c.checkPacks(listed)
	}
	if err == nil {
		err = c.put(ctx, manifestName, content)
	}
	if err == nil {
		err = c.put(ctx, doneName, []byte(c.ID+"\n"))
	}
	if err != nil {
		return err
	}
	runs, err := c.store.runs(ctx, 1)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(runs, func(r *run) bool { return r.id == c.ID && r.finished() }) {
		return fmt.Errorf("backup %s was pruned while it ran: run the command again", c.ID)
	}
	if c.saved.key != "" {
		if err := c.store.Delete(ctx, c.saved.key); err != nil {
			c.warn("The backup is good, but its progress was not removed: %v", err)
		}
	}
	return nil
}
