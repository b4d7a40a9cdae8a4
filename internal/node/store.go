package node

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// ErrJournalKept means that a stop during the start has left acknowledged records where Kafka and older releases do not find them.
var ErrJournalKept = errors.New("the journal of the last run is kept; to replay it, start this node together with the controllers")

// A store is the node's open directories and its copy of the metadata log. The logs of partitions are loaded by a later step.
type store struct {
	*process
	identity
	cfg      *configuration
	logs     *logdir.Manager
	events   *storageEvents
	metadata *metadataCopy
}

func openStore(ctx context.Context, w *ports, o Options) (*store, error) {
	dirs := &dataDirs{process: w.process, cfg: w.cfg, net: w, options: o}
	s, err := dirs.open(ctx)
	return s, dirs.adviseOnMeta(err)
}

// openLogs completes o, which names the directories and their locks.
func (d *formattedDirs) openLogs(o logdir.ManagerOptions) (*store, error) {
	d.applySettings(&o)
	events := &storageEvents{log: o.Log}
	o.Events = events.record
	logs, err := logdir.OpenManager(o)
	if dirErr, ok := errors.AsType[*logdir.DirError](err); ok && path.Base(dirErr.Dir) == storage.MetadataPartition.String() {
		err = d.adviseOnMetadata(err)
	}
	if err != nil {
		return nil, err
	}
	stored, err := d.openMetadata(logs)
	if err != nil {
		logs.Abort()
		return nil, d.adviseOnMetadata(err)
	}
	s := &store{process: d.process, identity: d.identity, cfg: d.cfg, logs: logs, events: events, metadata: stored}
	s.add(part{close: func(u *unwinding) { u.err = errors.Join(u.err, s.closeLogs(u)) }})
	s.onClose(stored.metadataLog.Close)
	return s, nil
}

// A brokerProgress is what the controller has heard from this run of the broker.
type brokerProgress int8

const (
	unregistered brokerProgress = iota
	registeredOnly
	damageReported // it knows all that the start has found in the logs
	unfenced       // the broker has its leaderships, and so has begun to check them for hanging transactions
)

// closeLogs decides whether the next start finds a clean stop. keeps I6
func (s *store) closeLogs(u *unwinding) error {
	// With the epoch of its last registration, the controller keeps the broker's replicas in the ELR.
	epoch := u.brokerEpoch
	if u.progress == unregistered {
		epoch = s.logs.PreviousBrokerEpoch()
	}
	checkNotBegun := u.progress < unfenced && s.logs.PreviousBrokerEpoch() < 0
	if checkNotBegun || u.transactionsUnchecked { // the next start has to check again
		epoch = -1
	}
	orderly := u.mode != stopAbruptly
	onlyWaited := u.progress == unregistered && epoch >= 0 // for the quorum, whatever has ended that wait
	if onlyWaited || (orderly && (u.progress >= damageReported || s.logs.StillClean())) {
		return s.logs.Close(epoch)
	}
	defer s.logs.Abort()
	if u.mode == stopGracefully && s.logs.HasJournal() {
		if err := s.drainJournals(); err != nil {
			return fmt.Errorf("%w: %w", ErrJournalKept, err)
		}
	}
	return nil
}

// drainJournals uses the topic configs of this node's own metadata log, because no quorum may have been reached.
func (s *store) drainJournals() error {
	contents, err := metalog.Inspect(s.fs, s.metadata.metadataLog.Dir(), false)
	if err != nil {
		return err
	}
	losses, err := s.openLosses(func() *metadata.Image { return contents.Image }, nil)
	if err != nil {
		return err
	}
	return s.logs.DrainJournals(logdir.Owner{
		ConfigFor: func(topic string) storage.Config { return s.cfg.logConfig(contents.Image, topic) },
		Events:    losses.reportLossOf,
		Limits:    keepAll{},
	})
}

func (s *store) usableDirectories() (ids [][16]byte) {
	for _, d := range s.logs.Dirs() {
		if d.Err == nil {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

// keepAll is a storage.LimitKeeper that permits no deletion. A log without any keeper would not maintain its partition mark.
type keepAll struct{}

func (keepAll) Committed(*storage.Log) (storage.Limits, bool) { return storage.Limits{}, false }
func (keepAll) Permitted(*storage.Log) storage.Limits         { return storage.Limits{} }
func (keepAll) Propose(*storage.Log, storage.Limits)          {}
func (keepAll) CommitLimits(context.Context) error            { return nil }
