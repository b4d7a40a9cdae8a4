package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/replica/scrub"
	"github.com/quire-log/quire/internal/replica/stray"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/security/tlsconfig"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/share/sharefetch"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered"
)

// A selfCheck finds what is wrong with this node: with its disks, logs, groups and certificates.
type selfCheck struct {
	cache  findings.Cache // the result of cachedFindings
	lag    *LagMeter
	pauses pauseWatch

	// The fields below are copied from Options.
	id               int32
	image            func() *metadata.Image
	config           func(*metadata.Image) config.Layers
	logs             Logs
	replicas         Replicas
	deadLetters      func() []deadletter.Stats
	givenUp          func() []sharefetch.GivenUp
	tiered           *tiered.Manager
	quorum           *quorum.Quorum
	history          *history.History
	scrub            func() scrub.Stats
	strays           func() ([]stray.Directory, error)
	tls              map[string]*tlsconfig.Reloader
	schemas          *schemaregistry.Registry
	connections      func() int
	blocking         func() map[string]string
	outdated         func() bool
	delays           func() []fitness.Delay
	isBroker         bool
	unreportedLosses func() []metadata.Loss
	log              *slog.Logger
}

func newSelfCheck(o Options, lag *LagMeter) *selfCheck {
	return &selfCheck{
		lag: lag,
		id:  o.ID, image: o.Image, outdated: o.Outdated, config: o.Config, logs: o.Logs, delays: o.Delays,
		replicas: o.Replicas, deadLetters: o.DeadLetters, givenUp: o.GivenUp, tiered: o.Tiered, quorum: o.Quorum,
		history: o.History, scrub: o.Scrub, strays: o.Strays, tls: o.TLS, schemas: o.Schemas,
		isBroker: o.IsBroker, unreportedLosses: o.UnreportedLosses, connections: o.Connections, blocking: o.Blocking, log: o.Log,
	}
}

// ownFindings returns all findings of this node: nodeFindings, and those of a test of the remote store.
func (sc *selfCheck) ownFindings(ctx context.Context) []Finding {
	ofStore := make(chan []Finding, 1) // both checks may wait, so they run concurrently
	go func() { ofStore <- sc.storeFindings(ctx) }()
	all := sc.nodeFindings()
	return append(all, <-ofStore...)
}

// nodeFindings returns the findings of this node that need no request to the remote store.
func (sc *selfCheck) nodeFindings() []Finding {
	ofData := sc.dataFindings() // it may wait, so it comes first, and the immediate findings are fresh
	return append(sc.immediateFindings(), ofData...)
}

// deletionsPatience is longer than a change of the active controller takes.
const deletionsPatience = 10 * time.Second

// immediateFindings returns the findings that need no disk, and no lock that is held across I/O. keeps I6
func (sc *selfCheck) immediateFindings() []Finding {
	all := []Finding{}
	if err := sc.quorum.Problem(); err != nil {
		if errors.As(err, new(*quorum.NoLeaderError)) && sc.outdated != nil && sc.outdated() { // a leader has written the verdict
			err = errors.New("it does not reach the active controller: check the network between their controller listeners")
		}
		all = append(all, quorumProblem(sc.id, err))
	}
	if corrupt := sc.scrub().Unrepaired; len(corrupt) > 0 {
		all = append(all, findings.New(true, findings.Corruption, fmt.Sprintf("broker %d has not repaired %s", sc.id, abridge(corrupt)),
			"bring another replica into the ISR; quire explain events shows why the repair failed").OnNode(sc.id))
	}
	if diverged := sc.scrub().Diverged; len(diverged) > 0 {
		const fix = "replace one replica only: the one that differs from two others, or else the one with the lower epoch. " +
			"Stop its broker, move its directory of the partition out of log.dirs, and start it"
		all = append(all, findings.New(true, findings.Corruption, "replicas have diverged: "+abridge(diverged), fix).OnNode(sc.id))
	}
	if f := sc.replicas.CommitFailure(); f != nil && time.Since(f.Since) >= deletionsPatience {
		text := fmt.Sprintf("broker %d deletes and compacts nothing, until the controllers commit its deletions: %v", sc.id, f.Err)
		const fix = "start a majority of the controllers, and free space on their disks and on this broker's metadata disk"
		all = append(all, findings.New(false, findings.DeletionsWait, text, fix).OnNode(sc.id))
	}
	if stall, found := sc.replicas.LongestStall(); found {
		all = append(all, findings.NoCommit(sc.id, stall.Partition, time.Since(stall.Since), stall.Awaited)...)
	}
	if sc.quorum.Status().Load().Leader == sc.id { // each voter knows them
		all = append(all, delayFindings(sc.delays())...)
	}
	all = append(all, findings.Pauses(sc.id, sc.pauses.list(), time.Now())...)
	all = append(all, findings.OpenFiles(sc.id, vfs.CheckDescriptors(sc.connections()))...)
	all = append(all, findings.LiveHeap(sc.id, memory.Live(), memory.Limit(), memory.Exhausted())...)
	all = append(all, findings.WaitingConnections(sc.id, sc.blocking())...)
	all = append(all, findings.UnreportedLosses(sc.id, sc.unreportedLosses())...)
	return append(all, slices.Concat(sc.diskFindings(), sc.certificateFindings(), sc.schemaFindings())...)
}

// dataFindings returns the cachedFindings that are about the cluster.
func (sc *selfCheck) dataFindings() []Finding {
	return slices.DeleteFunc(slices.Clone(sc.cachedFindings()), Finding.OfApplication)
}

// cachedFindings returns the findings that need to read logs and groups.
func (sc *selfCheck) cachedFindings() []Finding {
	all, ok := sc.cache.Get(diskDelayed(sc.logs), func() []Finding {
		img := sc.image()
		return findings.Merge(slices.Concat(sc.strayFindings(), sc.logFindings(img), sc.failedLogFindings(), sc.writeFindings(),
			sc.holdFindings(), sc.groupFindings(img), findings.DeadLetterWrites(sc.deadLetters(), sc.id, time.Now()),
			findings.GivenUp(img, sc.givenUp(), sc.id, time.Now()), findings.Misspellings(sc.id, sc.config(img).Static),
			findings.UncheckedTokens(sc.id, sc.config(img).Static)))
	})
	if !ok {
		text := fmt.Sprintf("broker %d is still checking its logs and groups", sc.id)
		return []Finding{findings.New(false, findings.Pending, text, "retry shortly").OnNode(sc.id)}
	}
	return all
}

// diskFindings checks the log directories and the metadata directory. It never waits for a disk, and is not cached,
// because the cached findings become outdated while a disk hangs.
func (sc *selfCheck) diskFindings() (all []Finding) {
	offline := sc.logs.OfflineCauses()
	ofMetadata := sc.logs.MetadataDiskState()
	metadataIsSeparate := true
	img := sc.image()
	standby := img != nil && findings.IsStandby(img)
	for i, state := range sc.logs.DiskStates() {
		disk := findings.Disk{
			DiskState: state, Broker: sc.id, Offline: offline[i], Fastest: sc.logs.FastestTopics(1),
			Data: sc.isBroker, Metadata: state.Path == ofMetadata.Path, Standby: standby,
		}
		if disk.Metadata {
			metadataIsSeparate = false
		}
		all = append(all, disk.Check()...)
	}
	if metadataIsSeparate {
		all = append(all, findings.Disk{DiskState: ofMetadata, Broker: sc.id, Metadata: true}.Check()...)
	}
	return all
}

// writeFindings reports the partitions that this broker leads and that take no writes, unless another finding has the cause.
func (sc *selfCheck) writeFindings() (all []Finding) {
	dirs := sc.logs.Dirs()
	for _, r := range sc.replicas.Partitions() {
		if leader, _ := r.Leader(); leader != sc.id {
			continue
		}
		w := findings.Writes{Partition: r.TopicPartition(), Broker: sc.id, Refused: r.LastRefusal(), Dirs: dirs}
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

func (sc *selfCheck) certificateFindings() (all []Finding) {
	var stores []findings.Stores
	refused := map[string][]string{} // the listeners by cause
	for _, listener := range slices.Sorted(maps.Keys(sc.tls)) {
		own, trusted := sc.tls[listener].Config().FirstToExpire()
		stores = append(stores, findings.Stores{Listener: listener, Own: own, Trusted: trusted})
		if err := sc.tls[listener].Refusal(); err != nil {
			refused[err.Error()] = append(refused[err.Error()], listener)
		}
	}
	all = findings.Certificates(sc.id, stores, time.Now())
	for _, cause := range slices.Sorted(maps.Keys(refused)) {
		all = append(all, findings.RefusedStores(sc.id, refused[cause], cause))
	}
	return all
}

func (sc *selfCheck) strayFindings() []Finding {
	strays, err := sc.strays()
	if err != nil { // an offline directory has its own finding
		sc.log.Debug("failed to search a log directory for stray directories", "error", err)
	}
	return findings.Strays(sc.id, strays)
}

// failedLogFindings reports the logs that cannot be opened. It must run after logFindings, which opens the deferred logs.
func (sc *selfCheck) failedLogFindings() (all []Finding) {
	for _, dir := range sc.logs.Dirs() {
		for tp, err := range dir.Failed {
			if dir.Err == nil { // an offline directory has its own finding
				f := findings.FailedLog(tp, sc.id, err)
				if r := sc.replicas.Partition(tp.Topic, tp.Partition); r != nil {
					f.StopsWrites = r.Metadata().Leader == sc.id
				}
				all = append(all, f)
			}
		}
	}
	return all
}

// logFindings applies the rules of findings.Partition to the logs that this broker leads, and checks each replica's remote copies.
func (sc *selfCheck) logFindings(img *metadata.Image) (all []Finding) {
	settings := sc.config(img)
	cleanerErrs := map[storage.TopicPartition]error{}
	for _, s := range sc.logs.CleanerStatuses() {
		cleanerErrs[s.Partition] = s.Err
	}
	p := findings.Partition{
		Now:              time.Now().UnixMilli(),
		RetentionCheckMs: settings.Of("log.retention.check.interval.ms").Int64(),
		TransactionMaxMs: settings.Of("transaction.max.timeout.ms").Int64(),
		CleanerOff:       !settings.Of("log.cleaner.enable").Bool() || settings.Of("log.cleaner.threads").Int64() == 0,
	}
	for t := range img.Topics() {
		p.Growth = sc.history.GrowthOf(t)
		for n := range t.Partitions {
			r := sc.replicas.Partition(t.Name, int32(n))
			if r == nil {
				continue
			}
			if log := r.Log(); log != nil {
				all = append(all, findings.UnconfirmedCopy(log, sc.id)...)
			}
			bounds, notLeader := r.Bounds()
			p.Log = r.Log()
			if notLeader != nil || p.Log == nil {
				continue
			}
			p.Bounds = bounds
			p.CleanerErr = cleanerErrs[r.TopicPartition()]
			p.OlderReplicas = sc.olderReplicas(img, t.Partitions[n])
			p.StoredFor = r.StoredFor
			p.CleanedTo = sc.logs.CleanedTo(r.TopicPartition())
			found, err := p.Check()
			all = append(all, found...)
			if err != nil {
				sc.log.Debug("failed to check a partition", "partition", r.TopicPartition().String(), "error", err)
			}
		}
	}
	return all
}

// groupFindings reports the groups that are stuck, have dead letters, are beyond the end of a log, or are about to lose unread records.
func (sc *selfCheck) groupFindings(img *metadata.Image) (all []Finding) {
	lags := sc.lag.measureLags(monitoredScope(sc.config(img)))
	defer lags.claim.Release()
	if lags.omittedGroups > 0 {
		text := fmt.Sprintf("broker %d does not monitor the lag of %d groups, because it has too many", sc.id, lags.omittedGroups)
		const fix = "delete unused groups, or raise metrics.groups.max and the memory limit"
		all = append(all, findings.New(false, findings.TooManyGroups, text, fix).OnNode(sc.id))
	}
	if lags.loading {
		f := findings.NotChecked(fmt.Sprint("some groups of broker ", sc.id), "they are still loading, or wait for a disk or for memory")
		all = append(all, f.OnNode(sc.id))
	}
	all = slices.Concat(all, stuckFindings(sc.lag.FindStuck("", lags.known)), sc.lag.waitingFindings(img))
	layers := sc.config(img)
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
		if slices.Contains(value(hold.GroupsKey).Items(), l.Group) { // retention waits for this group, and holdFindings reports it
			p.RetentionMs, p.RetentionBytes = -1, -1
		}
		if r := sc.replicas.Partition(l.Topic, l.Partition); r != nil {
			if log := r.Log(); log != nil && !log.Tiered() {
				p.LogBytes = log.Size()
			}
		}
		all = append(all, p.Check()...)
	}
	return all
}
