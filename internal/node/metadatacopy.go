package node

import (
	"time"

	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/replica/stray"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// A metadataCopy is the node's copy of the metadata log, with the parts that follow each of its batches.
type metadataCopy struct {
	nodeID      int32
	metadataLog *metalog.Log
	history     *history.History
	deletions   stray.Deletions
	clocks      liveness.Clocks
	sensor      *liveness.Sensor
}

// openMetadata reads the node's copy of the metadata log.
func (d *formattedDirs) openMetadata(logs *logdir.Manager) (*metadataCopy, error) {
	c := storage.DefaultConfig()
	c.SegmentBytes = d.cfg.Metadata.SegmentBytes
	c.SegmentMs = d.cfg.Metadata.SegmentMs
	c.MaxMessageBytes = metalog.BatchBytesMax
	c.RetentionMs, c.RetentionBytes = -1, -1 // only snapshots move its start
	log, err := logs.MetadataLog(c)
	if err != nil {
		return nil, err
	}
	m := &metadataCopy{nodeID: d.id, history: history.New(d.id)}
	m.sensor = liveness.NewSensor(&m.clocks, d.cfg.keepsLag())
	m.metadataLog, err = metalog.Open(metalog.Options{
		FS: d.fs, Log: log, Replayed: m.replayed, Logger: d.loggers.named(loggerController),
		SnapshotBytes:    d.cfg.Metadata.SnapshotBytes,
		SnapshotInterval: d.cfg.Metadata.SnapshotInterval,
		RetentionBytes:   d.cfg.Metadata.RetentionBytes,
		Retention:        d.cfg.Metadata.Retention,
	})
	return m, err
}

// replayed takes the change of each committed batch of the metadata log.
func (m *metadataCopy) replayed(d *metadata.Delta, at time.Time) {
	m.history.Replayed(d, at)
	m.deletions.Replayed(m.nodeID, d)
	if d.After.IsUnfit(m.nodeID) {
		m.sensor.NoteRemoved(d.After.Offset())
	}
}

// committed returns the committed metadata. It can be ahead of what the broker shows to clients.
func (m *metadataCopy) committed() *metadata.Image { return m.metadataLog.Image() }
