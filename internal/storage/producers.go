package storage

import (
	"math"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/producer"
)

type (
	// A ProducerInfo is what a log knows of a producer.
	ProducerInfo = producer.Info
	// A Verification permits a producer to open a transaction in a log.
	Verification = producer.Verification
)

// Producers gives other packages a log's producer state, under the lock that appends hold.
type Producers struct {
	mu    *lock.Brief
	state *producer.State
}

// Producers returns the log's producer state.
func (l *Log) Producers() Producers { return Producers{&l.mu, l.producers} }

// Len counts the producers that have state.
func (p Producers) Len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.Len()
}

// All lists the producers that have state, in no order.
func (p Producers) All() []ProducerInfo {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.All()
}

// Get describes one producer, if the log knows it.
func (p Producers) Get(id int64) (ProducerInfo, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.Producer(id)
}

// ExpireProducers forgets producers that wrote nothing for producer.id.expiration.ms.
func (l *Log) ExpireProducers() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.producers.Expire(l.expiryCutoff())
}

// BeginVerification is called before asking the transaction coordinator. Pass the result in AppendOptions.
func (p Producers) BeginVerification(producerID int64, epoch int16, firstSequence int32) *Verification {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.BeginVerification(producerID, epoch, firstSequence)
}

// Verified reports whether v still admits a transactional append. It is for appends with FromCoordinator.
func (p Producers) Verified(v *Verification, producerID int64, epoch int16) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.Verified(v, producerID, epoch)
}

// EndVerification drops a verification that failed permanently for a batch of that epoch.
func (p Producers) EndVerification(v *Verification, epoch int16) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.EndVerification(v, epoch)
}

// RevokeVerification revokes a verification as a marker of that epoch would.
func (p Producers) RevokeVerification(producerID int64, epoch int16, newEpochs bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.RevokeVerification(producerID, epoch, newEpochs)
}

// expiryCutoff is the timestamp up to which idle producers expire now. Those of the metadata log never do.
func (l *Log) expiryCutoff() int64 {
	if l.metadata {
		return math.MinInt64
	}
	return nowMs() - l.config.Load().ProducerExpirationMs
}

// syncSnapshots fsyncs the producer snapshots at the offsets, and their windows. Either may be missing.
func (l *Log) syncSnapshots(offsets []Offset) error {
	for _, o := range offsets {
		for _, suffix := range []string{logfile.SnapshotSuffix, logfile.WindowSuffix, logfile.EarlierWindowSuffix} {
			if err := logfile.Sync(l.dir.FS, l.dir.Path(logfile.Name(o, suffix))); err != nil && !logfile.NeedsRebuild(err) {
				return err
			}
		}
	}
	return nil
}
