package admin

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

func (a *Server) dataFindings() []Finding {
	all, ok := a.findings.Get(a.diskDelayed(), func() []Finding {
		img := a.node.Image()
		return findings.Merge(slices.Concat(a.strayFindings(), a.logFindings(img), a.failedLogFindings(), a.writeFindings(),
			a.holdFindings(), a.groupFindings(img), findings.DeadLetterWrites(a.node.DeadLetters(), a.node.ID, time.Now())))
	})
	if !ok {
		text := fmt.Sprintf("broker %d is still checking its logs and groups", a.node.ID)
		return []Finding{findings.New(false, findings.Pending, text, "retry shortly").OnNode(a.node.ID)}
	}
	return all
}

// diskFindings never waits for a disk. So it is not among the dataFindings, which are old while a disk hangs.
func (a *Server) diskFindings() (all []Finding) {
	offline, ofMetadata := a.node.Logs.OfflineCauses(), a.node.Logs.MetadataDiskState()
	separate := true
	for i, state := range a.node.Logs.DiskStates() {
		disk := findings.Disk{
			DiskState: state, Broker: a.node.ID, Offline: offline[i], Fastest: a.node.Logs.FastestTopics(1),
			Data: a.node.IsBroker, Metadata: state.Path == ofMetadata.Path,
		}
		separate = separate && !disk.Metadata
		all = append(all, disk.Check()...)
	}
	if separate {
		all = append(all, findings.Disk{DiskState: ofMetadata, Broker: a.node.ID, Metadata: true}.Check()...)
	}
	return all
}

// writeFindings reports the partitions that this broker leads and that take no writes, unless another finding has the cause.
func (a *Server) writeFindings() (all []Finding) {
	dirs := a.node.Logs.Dirs()
	for _, r := range a.node.Replicas.Partitions() {
		if leader, _ := r.Leader(); leader != a.node.ID {
			continue
		}
		w := findings.Writes{Partition: r.TopicPartition(), Broker: a.node.ID, Refused: r.LastRefusal(), Dirs: dirs}
		if offline, ok := errors.AsType[*replica.OfflineError](r.CheckLeader(-1)); ok {
			w.Offline = offline
		}
		if log := r.Log(); log != nil {
			w.LogDir = path.Dir(log.Dir())
		}
		all = append(all, w.Check(time.Now())...)
	}
	return all
}

func (a *Server) certificateFindings() (all []Finding) {
	for _, listener := range slices.Sorted(maps.Keys(a.node.TLS)) {
		own, trusted := a.node.TLS[listener].Config().FirstToExpire()
		all = append(all, findings.Certificates(a.node.ID, listener, own, trusted, time.Now())...)
	}
	return all
}

func (a *Server) strayFindings() []Finding {
	strays, err := a.node.Strays()
	if err != nil { // an offline directory has its own finding
		a.node.Log.Debug("failed to search a log directory for stray directories", "error", err)
	}
	return findings.Strays(a.node.ID, strays)
}

// failedLogFindings runs after logFindings, which has tried the deferred logs.
func (a *Server) failedLogFindings() (all []Finding) {
	for _, dir := range a.node.Logs.Dirs() {
		for tp, err := range dir.Failed {
			if dir.Err == nil { // else the directory has a finding
				f := findings.FailedLog(tp, a.node.ID, err)
				if r := a.node.Replicas.Partition(tp.Topic, tp.Partition); r != nil {
					f.StopsWrites = r.Metadata().Leader == a.node.ID
				}
				all = append(all, f)
			}
		}
	}
	return all
}

func (a *Server) logFindings(img *metadata.Image) (all []Finding) {
	settings, cleanerErrs := a.node.Config(img), map[storage.TopicPartition]error{}
	for _, s := range a.node.Logs.CleanerStatuses() {
		cleanerErrs[s.Partition] = s.Err
	}
	p := findings.Partition{
		Now:              time.Now().UnixMilli(),
		RetentionCheckMs: settings.Of("log.retention.check.interval.ms").Int64(),
		TransactionMaxMs: settings.Of("transaction.max.timeout.ms").Int64(),
		CleanerOff:       !settings.Of("log.cleaner.enable").Bool() || settings.Of("log.cleaner.threads").Int64() == 0,
	}
	for t := range img.Topics() {
		p.Growth = a.node.History.GrowthOf(t)
		for n := range t.Partitions {
			r := a.node.Replicas.Partition(t.Name, int32(n))
			if r == nil {
				continue
			}
			if log := r.Log(); log != nil {
				all = append(all, findings.UnconfirmedCopy(log, a.node.ID)...)
			}
			bounds, notLeader := r.Bounds()
			if p.Log, p.Bounds, p.CleanerErr = r.Log(), bounds, cleanerErrs[r.TopicPartition()]; notLeader != nil || p.Log == nil {
				continue
			}
			p.OlderReplicas, p.StoredFor = a.olderReplicas(img, t.Partitions[n]), r.StoredFor
			found, err := p.Check()
			if all = append(all, found...); err != nil {
				a.node.Log.Debug("failed to check a partition", "partition", r.TopicPartition().String(), "error", err)
			}
		}
	}
	return all
}

func (a *Server) groupFindings(img *metadata.Image) (all []Finding) {
	lags := a.measureLags(unlimited, "")
	if lags.loading {
		f := findings.NotChecked(fmt.Sprint("some groups of broker ", a.node.ID), "they are still loading, or wait for a disk")
		all = append(all, f.OnNode(a.node.ID))
	}
	layers := a.node.Config(img)
	for _, l := range lags.known {
		tp := storage.TopicPartition{Topic: l.Topic, Partition: l.Partition}
		if l.BeyondEnd {
			all = append(all, findings.BeyondEnd(l.Group, tp, l.Committed, l.LogEnd))
		}
		value := func(key string) config.Value {
			o, _ := config.Lookup(config.Topic(), key)
			return config.TopicValue(o, img.Configs(metadata.TopicResource, l.Topic), layers)
		}
		if l.Records == 0 || !slices.Contains(value("cleanup.policy").Items(), "delete") {
			continue
		}
		p := findings.Position{
			Group: l.Group, Partition: tp, Committed: l.Committed, LogStart: l.LogStart, LogEnd: l.LogEnd, LogBytes: -1,
			LagMs: int64(l.Seconds * 1000), RetentionMs: value("retention.ms").Int64(), RetentionBytes: value("retention.bytes").Int64(),
		}
		if slices.Contains(value(hold.GroupsKey).Items(), l.Group) { // holdFindings says when it loses records
			p.RetentionMs, p.RetentionBytes = -1, -1
		}
		if r := a.node.Replicas.Partition(l.Topic, l.Partition); r != nil {
			if log := r.Log(); log != nil && !log.Tiered() {
				p.LogBytes = log.Size()
			}
		}
		all = append(all, p.Check()...)
	}
	return all
}
