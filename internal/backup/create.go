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
	// roundsMax bounds the rounds that make progress but do not complete the backup.
	roundsMax = 100
)

// CreateOptions are the options of Create.
type CreateOptions struct {
	Transfer
	Topics []string // nil means all topics, and also the ACLs, quotas and users
	Full   bool     // reuse nothing of earlier backups
	// AcceptLoss says that topics were removed on purpose, so prune need not keep the earlier backups that have them.
	AcceptLoss bool

	packBytes, packsPerProgress int // for tests; 0 is the default
}

// Created is the result of Create.
type Created struct {
	*Manifest
	Parent   string // the id of the backup whose packs this one reuses, if any
	Written  int64  // the bytes of all objects that were written
	Compared int64  // the bytes that were read again, because no revision showed that their log was unchanged
}

// A creation is one run of Create. Only the caller's goroutine changes it. The goroutines in puts only write packs.
type creation struct {
	CreateOptions
	Created
	store    Store
	cluster  *Cluster
	limit    *ratelimit.Limiter
	allQuire bool // all brokers support private.BackupKey

	seenLogs map[*Partition]*seenLog

	puts    *errgroup.Group // the packs that are being written
	putsCtx context.Context // ends when one of puts fails
	packs   int             // the number of packs that this run has written
	copied  int64           // the bytes of batches that this run has copied
	// saved describes the latest progress object.
	saved struct {
		key   string
		packs int
		at    time.Time
	}
}

func (c *creation) warn(format string, args ...any) {
	const warningsMax = 100
	if text := fmt.Sprintf(format, args...); len(c.Warnings) < warningsMax && !slices.Contains(c.Warnings, text) {
		c.Warnings = append(c.Warnings, text)
	}
}

// Create makes a backup. It copies only what the newest backup, or a newer unfinished one, does not have.
func Create(ctx context.Context, cluster *Cluster, store Store, o CreateOptions) (*Created, error) {
	c := &creation{CreateOptions: o, store: store, cluster: cluster, limit: o.limiter(), seenLogs: map[*Partition]*seenLog{}}
	var v *client.View
	err := cluster.Retry(ctx, nil, func() (err error) {
		v, err = c.inspectSource(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := cluster.Retry(ctx, nil, func() error { return c.begin(ctx, v.ClusterID) }); err != nil {
		return nil, err
	}
	c.warnOfMissingSchemas(v)
	if err := c.copyInRounds(ctx); err != nil {
		return nil, err
	}
	if err := c.finish(ctx); err != nil {
		return nil, err
	}
	c.reportOutcome(ctx)
	return &c.Created, nil
}

// inspectSource finds out whether all brokers are Quire's. It also checks the chosen topics before anything is stored,
// so that a mistyped name leaves no unfinished run behind.
func (c *creation) inspectSource(ctx context.Context) (*client.View, error) {
	v, err := c.cluster.View(ctx)
	if err != nil {
		return nil, err
	}
	unsupported, err := c.cluster.FindUnsupportedBroker(ctx, v)
	if err != nil {
		return nil, err
	}
	c.allQuire = unsupported == ""
	_, err = c.chooseTopics(ctx, v, v.Addresses()[0])
	return v, err
}

// copyInRounds repeats rounds until one succeeds. If it gives up, it saves the progress for the next run.
func (c *creation) copyInRounds(ctx context.Context) error {
	c.puts, c.putsCtx = newPuts(ctx)
	c.saved.at = time.Now()
	rounds := 0
	progress := func() int64 { return c.copied + c.Compared }
	err := c.cluster.Retry(ctx, progress, func() error {
		before := progress()
		unanswered := c.cluster.Unanswered()
		err := c.round(ctx)
		if c.cluster.Unanswered() != unanswered { // a broker may have restarted with a different log in the same leader epoch
			c.forgetLogsWithoutRevision()
		}
		if progress() > before && client.IsTransient(err) {
			rounds++
			if rounds >= roundsMax {
				return fmt.Errorf("the cluster changes faster than it is copied, after %d rounds: %v", rounds, err)
			}
		}
		return err
	})
	if err == nil {
		return nil
	}
	packsStored := c.awaitPuts(ctx) == nil
	if packsStored && ctx.Err() == nil && c.packs > c.saved.packs {
		err = errors.Join(err, c.saveProgress(ctx))
	}
	return err
}

// reportOutcome warns of the backup's MissingTopics. Otherwise it stores the backup's time in the cluster, for the metric of its age.
func (c *creation) reportOutcome(ctx context.Context) {
	loss, err := c.store.LossOf(ctx, c.ID)
	if err != nil {
		c.warn("The backup is good, but it was not compared with the earlier ones: %v", err)
	}
	if loss != nil {
		c.warn("In this backup %s. Prune keeps that backup. If the cluster has lost its data, restore with --backup %s. "+
			"If the topics were removed on purpose, back up once with --accept-loss.", loss, loss.Backup)
		return // the age of the last backup keeps rising, until the cluster reports it as a finding
	}
	if !c.allQuire {
		return
	}
	last := metadata.LastBackupConfig(c.Time)
	storeTime := func() error { return c.cluster.SetState(ctx, map[string]*string{last.Key: &last.Value}) }
	if err := c.cluster.Retry(ctx, nil, storeTime); err != nil {
		c.warn("The backup is good, but the cluster's metric of its age is not updated: %v", err)
	}
}

func newPuts(ctx context.Context) (*errgroup.Group, context.Context) {
	puts, ctx := errgroup.WithContext(ctx)
	puts.SetLimit(putsAtOnce)
	return puts, ctx
}

// awaitPuts waits for the packs that are being written. Once a pack has failed, every call fails, since the manifest names that pack.
func (c *creation) awaitPuts(ctx context.Context) error {
	err := c.puts.Wait()
	if err == nil {
		c.puts, c.putsCtx = newPuts(ctx)
	}
	return err
}

func (c *creation) put(ctx context.Context, name string, content []byte) error {
	c.Written += int64(len(content))
	return objectstore.PutBytes(ctx, c.store, runKey(c.ID, name), content)
}

// begin inherits what the newest earlier run has copied, and writes this run's "started" object. keeps I2, I3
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
		return fmt.Errorf("the store holds the backups of cluster %s, and this is cluster %s: "+
			"give each cluster a directory or prefix of its own", m.ClusterID, clusterID)
	}
	if parent == nil || c.Full {
		parent = nil
		m = &Manifest{}
		c.Parent = ""
	} else {
		c.Parent = parent.id
	}
	c.Manifest = &Manifest{Format: FormatVersion, ID: newRunID(runs), ClusterID: clusterID, Packs: m.Packs, Topics: m.Topics}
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
	return c.checkParent(ctx, parent)
}

// newRunID returns an id that sorts after those of the earlier runs, even if the clock was set back. Ids give the order of backups.
func newRunID(earlier []*run) string {
	at := time.Now().UTC().Truncate(time.Second)
	if len(earlier) > 0 {
		if last, err := time.Parse(idTime, earlier[len(earlier)-1].id[:len(idTime)]); err == nil && !at.After(last) {
			at = last.Add(time.Second)
		}
	}
	var random [4]byte
	rand.Read(random[:])
	return fmt.Sprintf("%s-%x", at.Format(idTime), random)
}

// checkParent runs after the parent's packs were pinned. It fails if the parent run has changed meanwhile,
// and drops the inherited extents of each partition that lacks a pack. keeps I3
func (c *creation) checkParent(ctx context.Context, parent *run) error {
	runs, err := c.store.runs(ctx, 1)
	if err != nil {
		return err
	}
	unchanged := func(r *run) bool { return r.id == parent.id && r.has(startedName) && r.finished() == parent.finished() }
	if !slices.ContainsFunc(runs, unchanged) {
		return cmp.Or(c.store.Delete(ctx, runKey(c.ID, startedName)),
			client.Transientf("backup %s was pruned or finished meanwhile", parent.id))
	}
	listed, err := c.store.packs(ctx)
	if err != nil {
		return err
	}
	packIsMissing := func(e Extent) bool { return listed[c.Packs[e.Pack].Name].Size != c.Packs[e.Pack].Size }
	for t, p := range c.partitions {
		if slices.ContainsFunc(p.Extents, packIsMissing) {
			c.warn("Backup %s lacks data of topic %s, which was copied again.", parent.id, t.Name)
			p.reset(p.Start)
		}
	}
	return nil
}

// newest returns the newest run that has a readable manifest or progress object, and the content of that object.
func (s Store) newest(ctx context.Context, runs []*run) (*run, *Manifest, error) {
	for _, r := range slices.Backward(runs) {
		var names []string
		if r.finished() {
			names = []string{manifestName}
		} else if r.unfinished() {
			names = slices.Sorted(maps.Keys(r.objects))
			names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, progressPrefix) })
		}
		for _, name := range slices.Backward(names) {
			if m, err := s.manifest(ctx, r, name); !objectstore.Damaged(err) {
				return r, m, err
			}
		}
	}
	return nil, nil, nil
}

// saveProgress writes a progress object, from which a later run can continue. The caller must have called awaitPuts.
func (c *creation) saveProgress(ctx context.Context) error {
	c.dropUnusedPacks()
	progress := &Manifest{Format: c.Format, ID: c.ID, ClusterID: c.ClusterID, Packs: c.Packs, Topics: c.Manifest.Topics}
	content, err := progress.encode()
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%s%010d", progressPrefix, c.packs)
	if err := c.put(ctx, name, content); err != nil {
		return err
	}
	previous := c.saved.key
	c.saved.key = runKey(c.ID, name)
	c.saved.packs = c.packs
	c.saved.at = time.Now()
	if previous == "" {
		return nil
	}
	return c.store.Delete(ctx, previous)
}

// finish writes the manifest and then the "done" object, which makes the backup good. keeps I1
func (c *creation) finish(ctx context.Context) error {
	if err := c.awaitPuts(ctx); err != nil {
		return err
	}
	c.dropUnusedPacks()
	if err := c.repack(ctx); err != nil {
		return err
	}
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
