package replica_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/storage/logfile"
)

const (
	clusterID = "4L6g3nShT-eMCtK--X86sw"
	topic     = "t"
	lagMax    = 10 * time.Second
)

var (
	topicID = kmeta.UUID{1, 2, 3}
	ctx     = context.Background()
)

// A cluster is a controller and some brokers with one partition.
type cluster struct {
	settings
	pool        *actorPool
	hosts       []*host
	controller  *controller.Controller
	replayer    *metadata.Replayer
	images      []*metadata.Image // after each batch of records
	records     [][]kmeta.Record
	delayed     []*call // requests that their senders have given up
	counter     int32   // makes ids and records unique
	missingLogs int     // events that report a lost log
	reassigning bool    // an operator's own reassignment is being decided

	changingMinISR bool
	detail         *strings.Builder // if not nil, it gets each new state within a step
	lastDetail     string
	model
}

// A host is a broker's disk, and its process if it runs.
type host struct {
	id      int32
	disk    *vfs.Mem
	failing atomic.Bool // the disk answers with I/O errors
	process *process
	hostModel

	pingsLate   bool
	opensLog    bool     // it has registered, and describes nothing yet
	earlierDisk *vfs.Mem // as it was after an earlier power cut, or nil

	slowJournal atomic.Bool
}

// The background loops of a process. A fetcher for a former leader may still have a request in flight.
const (
	fetching = iota
	fetchingToo
	changingISR
	reporting
	describing
	loopCount
	deleting = loopCount // a DeleteRecords request, which no other step interrupts
)

type process struct {
	id          int32
	brokerEpoch int64
	logs        *logdir.Manager
	replicas    *replica.Manager
	replayer    *metadata.Replayer
	image       *metadata.Image
	applied     int // batches of records
	loops       [deleting + 1]*actor
	fetchers    [fetchingToo + 1]*replica.Fetcher

	reported, listening, ended bool
	killed                     atomic.Bool
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func (c *cluster) Image() *metadata.Image { return c.images[len(c.images)-1] }

func (c *cluster) Commit(records []kmeta.Record) error {
	img, _, err := c.replayer.Replay(records, c.replayer.Image().Offset()+metadata.Offset(len(records)), 1)
	must(err)
	c.images, c.records = append(c.images, img), append(c.records, records)
	if c.meta() != nil && len(c.images) > 1 {
		c.noteMetadata(c.images[len(c.images)-2])
	}
	return nil
}

func metaIn(img *metadata.Image) *metadata.Partition {
	if t := img.TopicByID(topicID); t != nil {
		return t.Partitions[0]
	}
	return nil
}

// meta is the partition as the controller has it.
func (c *cluster) meta() *metadata.Partition { return metaIn(c.Image()) }

func (c *cluster) newID() kmeta.UUID {
	c.counter++
	return kmeta.UUID{9, byte(c.counter >> 8), byte(c.counter)}
}

// failOver replaces the controller, which forgets the brokers' sessions.
func (c *cluster) failOver() {
	c.answers = map[int32]answer{}
	c.controller = controller.Unreplicated(controller.Options{
		ClusterID: clusterID, Logger: discard, Liveness: liveness.NewMonitor(liveness.MonitorOptions{Image: c.Image}),
	}, c)
}

func (c *cluster) create() {
	c.replayer = metadata.NewReplayer(metadata.Empty())
	c.committedIn, c.released, c.inherited = map[batch]metadata.Epoch{}, map[batch]bool{}, map[batch]bool{}
	c.sent, c.tally = map[string]answer{}, map[string]bool{}
	first := metadata.BootstrapRecords()
	if c.oldMetadata {
		first = metadata.BootstrapRecordsAt(metadata.DirectoriesLevel-1, nil)
	}
	first = slices.DeleteFunc(first, func(r kmeta.Record) bool {
		f, ok := r.(*kmeta.FeatureLevelRecord)
		return ok && f.Name == metadata.ELRVersion && !c.elr
	})
	must(c.Commit(append(first, &kmeta.ConfigRecord{ResourceType: metadata.BrokerResource, Name: "min.insync.replicas", Value: new(fmt.Sprint(c.minISR))})))
	c.failOver()
	partition := &kmeta.PartitionRecord{TopicID: topicID, Leader: 1}
	for i := range c.brokers {
		h := &host{id: int32(i + 1)}
		c.hosts = append(c.hosts, h)
		c.format(h)
		c.start(h)
		c.unfence(h)
		if i < c.replicas {
			partition.Replicas, partition.ISR = append(partition.Replicas, h.id), append(partition.ISR, h.id)
			partition.Directories = append(partition.Directories, c.Image().Broker(h.id).Directories...)
			c.members = append(c.members, h.id)
		}
	}
	if !c.Image().Rules(nil).Kafkas() {
		metadata.StateNothingRemoved(partition)
	}
	must(c.Commit([]kmeta.Record{&kmeta.TopicRecord{Name: topic, TopicID: topicID}, partition}))
	c.publish()
}

func (c *cluster) format(h *host) {
	h.failing.Store(false)
	c.mount(h, vfs.NewMem())
	must(logdir.Format(h.disk, "data", logdir.Meta{ClusterID: clusterID, NodeID: h.id, DirectoryID: c.newID()}, nil))
}

func (c *cluster) mount(h *host, disk *vfs.Mem) {
	h.disk = disk
	disk.FailEvery(syscall.EIO, func(op, _ string) bool { return h.failing.Load() && (op == "write" || op == "sync") })
}

func (c *cluster) logConfig() storage.Config {
	cfg := storage.DefaultConfig()
	cfg.IndexInterval, cfg.FileDeleteDelayMs, cfg.RetentionMs = 100, 0, -1
	cfg.Compact = c.compacted
	if c.cleans {
		cfg.MinCleanableDirtyRatio, cfg.DeleteRetentionMs = 0, 1
		cfg.ProducerExpirationMs *= 1000 // purgeKey lets days pass
	}
	if c.smallSegments {
		cfg.SegmentBytes = 300
	}
	if c.flushes {
		cfg.FlushMessages = 1
	}
	return cfg
}

// start registers a process and loads its log, in the order of package node. It is still fenced.
func (c *cluster) start(h *host) {
	if h.process != nil {
		return
	}
	h.failing.Store(false)
	p, cfg := &process{id: h.id}, c.logConfig()
	var err error
	p.logs, err = logdir.OpenManager(logdir.ManagerOptions{
		FS: processDisk{h.disk, h, p}, Dirs: []string{"data"}, NodeID: h.id, Disk: logdir.DiskOptions{CheckMs: 100}, Log: discard,
		JournalFileBytes: c.journalFileBytes,
		Events: func(e storage.Event) {
			if e.Kind == "log-missing" {
				c.missingLogs++
			}
		},
	})
	if errors.Is(err, vfs.ErrCrashed) {
		c.cutPower(h, uint32(c.counter))
		c.start(h)
		return
	}
	must(err)
	h.process = p
	p.replicas = replica.NewStepped(replica.Options{
		NodeID: h.id, Logs: p.logs, Log: discard, Controller: connection{pool: c.pool}, LagMax: lagMax,
		ReportLogs:     c.sendLogReport,
		ProposeLimits:  c.sendLimits,
		ImageOfLastRun: c.Image(),
		Rules:          func(img *metadata.Image) metadata.Rules { return img.Rules(nil) },
		BrokerEpoch:    func() int64 { return p.brokerEpoch },
		ConfigFor:      func(*metadata.Image, string) storage.Config { return cfg },
		MinISR:         minISROf,
		Fetch: replica.FetchOptions{
			Fetchers: func(*metadata.Image) int { return 1 }, MaxWait: 10 * time.Millisecond, Backoff: 10 * time.Millisecond,
			PartitionMaxBytes: c.fetchBytes, ResponseMaxBytes: 1 << 20,
		},
	}, brokerNetwork{c})

	req := &kmsg.BrokerRegistrationRequest{
		Version: 4, BrokerID: h.id, ClusterID: clusterID, IncarnationID: c.newID(),
		LogDirs: [][16]byte{p.logs.Meta().DirectoryID}, PreviousBrokerEpoch: p.logs.PreviousBrokerEpoch(),
	}
	features := metadata.SupportedFeatures()
	if c.processCompares() {
		features = append(features, metadata.RangeOf(private.RulesFeature))
	}
	for _, f := range features {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	resp := c.controller.RegisterBroker(ctx, req)
	if resp.ErrorCode != 0 { // with a new disk it has to wait until its former session ends
		c.fence(h)
		c.failOver()
		resp = c.controller.RegisterBroker(ctx, req)
	}
	if resp.ErrorCode != 0 {
		panic(fmt.Sprintf("LIVENESS: the registration of broker %d fails with error %d", h.id, resp.ErrorCode))
	}
	p.brokerEpoch, p.image, p.applied = resp.BrokerEpoch, c.Image(), len(c.records)
	p.replayer, h.restarted = metadata.NewReplayer(p.image), true
	owner := logdir.Owner{
		ConfigFor: func(string) storage.Config { return cfg },
		Expected: func(tp storage.TopicPartition, id kmeta.UUID) *logfile.Expected {
			return replica.ExpectedLog(p.image, tp, id)
		},
		Limits: p, HighWatermark: p.replicas.HighWatermark, BackOnline: p.replicas.BringOnline,
	}
	must(p.logs.LoadLogs(ctx, owner, func(storage.TopicPartition, kmeta.UUID) bool { return slices.Contains(c.meta().Replicas, h.id) }))
	p.replicas.Load(p.image)
	if c.dropUnproven(h) {
		c.start(h)
		return
	}
	if c.flushes && h.serves() && !h.powerIsGone() { // before it can fetch again what it has lost
		c.checkDurable(h, readBatches(p.partition().Log()))
	}
}

func (c *cluster) heartbeat(h *host, req kmsg.BrokerHeartbeatRequest) {
	if c.Image().Broker(h.id) == nil { // decommissioned
		return
	}
	req.BrokerID, req.BrokerEpoch = h.id, c.Image().Broker(h.id).Epoch
	c.controller.Heartbeat(ctx, &req)
}

func (c *cluster) fence(h *host) { c.heartbeat(h, kmsg.BrokerHeartbeatRequest{WantFence: true}) }

// unfence reports the directories first if the process is new, as package node does.
func (c *cluster) unfence(h *host) {
	p := h.process
	if p == nil || !c.Image().Broker(h.id).Fenced {
		return
	}
	if !p.reported {
		c.finish(p, reporting)
		p.loops[reporting] = c.pool.start(func() { p.reported = p.replicas.ReportDirectories(ctx) == nil })
		c.finish(p, reporting)
	}
	if p.reported {
		c.heartbeat(h, kmsg.BrokerHeartbeatRequest{CurrentMetadataOffset: int64(p.image.Offset())})
		p.listening = true
	}
}

// apply has a broker apply up to n batches of metadata records, as one delta.
func (c *cluster) apply(h *host, n int) {
	p := h.process
	if p == nil || p.applied == len(c.records) {
		return
	}
	to := min(p.applied+n, len(c.records))
	img, delta, err := p.replayer.Replay(slices.Concat(c.records[p.applied:to]...), c.images[to-1].Offset(), 1)
	must(err)
	must(p.replicas.Apply(img, delta))
	p.applied, p.image = to, img
}

func (c *cluster) publish() {
	for _, h := range c.hosts {
		c.apply(h, len(c.records))
	}
}

// end stops a process. Its requests in flight may still arrive.
func (c *cluster) end(h *host, clean bool) {
	p := h.process
	if p == nil {
		return
	}
	h.process, p.ended = nil, true
	for loop := range p.loops {
		for p.loops[loop] != nil {
			c.lose(p, loop)
		}
	}
	p.replicas.Close()
	if !clean {
		p.killed.Store(true)
		p.logs.Abort()
	} else if err := p.logs.Close(p.brokerEpoch); err != nil && !h.suspect && !h.cutAhead {
		panic(err)
	}
}

func (c *cluster) close() {
	for _, h := range c.hosts {
		c.end(h, false)
	}
}

func (p *process) partition() *replica.Partition {
	if p == nil {
		return nil
	}
	return p.replicas.PartitionByID(topicID, 0)
}

// begin starts a round of an idle loop.
func (c *cluster) begin(p *process, loop int) {
	switch loop {
	case changingISR:
		p.loops[loop] = c.pool.start(p.replicas.StepISRChanges)
	case reporting:
		p.loops[loop] = c.pool.start(p.replicas.StepReports)
	case describing:
		p.loops[loop] = c.pool.start(p.replicas.StepLogReports)
	default:
		if part := p.partition(); part != nil && part.Fetcher() != nil {
			p.fetchers[loop] = part.Fetcher()
			p.loops[loop] = c.pool.start(part.Fetcher().Step)
		}
	}
}

// fetchLoop returns the loop that the current fetcher runs in, or may start in.
func (p *process) fetchLoop() int {
	part := p.partition()
	for loop, f := range p.fetchers {
		if p.loops[loop] != nil && part != nil && f == part.Fetcher() {
			return loop
		}
	}
	if p.loops[fetching] == nil {
		return fetching
	}
	return fetchingToo
}

func (c *cluster) deliver(m *call) {
	if m.delivered = true; m.to != nil {
		m.resp, m.err = c.pool.serve(m.to, m.req)
		return
	}
	if report, ok := m.req.(*private.Message); ok && report.APIKey == private.LimitsKey {
		_, m.err = c.controller.HandleLimits(ctx, report.Body)
		return
	} else if ok {
		m.err = c.deliverLogReport(report.Body)
		return
	}
	m.req.SetVersion(m.req.MaxVersion())
	m.resp, _ = c.controller.Handle(ctx, m.req)
}

// hop moves a loop on by one event: it sends, or its request arrives, or its response does.
func (c *cluster) hop(p *process, loop int) {
	switch a := p.loops[loop]; {
	case a == nil:
		c.begin(p, loop)
	case !a.call.delivered:
		c.deliver(a.call)
		return
	default:
		c.hosts[p.id-1].noteFetchResponse(a.call)
		p.loops[loop] = nil // in case it panics
		p.loops[loop] = c.pool.proceed(a)
	}
	synctest.Wait()
	if a := p.loops[loop]; a != nil {
		c.noteFetchRequest(p, a.call)
	}
}

func (c *cluster) finish(p *process, loop int) {
	for p.loops[loop] != nil {
		c.hop(p, loop)
	}
}

// round finishes the round that a loop is in, or runs a whole one.
func (c *cluster) round(p *process, loop int) {
	c.hop(p, loop)
	c.finish(p, loop)
}

// lose fails a loop's request. It may arrive later, also for a second time, as a retry would.
func (c *cluster) lose(p *process, loop int) {
	if a := p.loops[loop]; a != nil {
		c.delayed = append(c.delayed, &call{to: a.call.to, req: a.call.req})
		a.call.resp, a.call.err, a.call.delivered = nil, errLost, true
		c.hop(p, loop)
	}
}

// afterStep lets the logs' background flushes end, completes a power cut that the step ran into, and checks the cluster.
func (c *cluster) afterStep() {
	synctest.Wait()
	for _, h := range c.hosts {
		if h.powerIsGone() {
			c.cutPower(h, uint32(c.counter))
			h.unseen = true
		}
	}
	if c.detail != nil && c.String() != c.lastDetail {
		c.lastDetail = c.String()
		fmt.Fprintf(c.detail, "\n%30s  %s", "", c.lastDetail)
	}
	c.check()
}

// powerIsGone reports whether the disk has reached the operation at which its power was to go. That can be the rebuild of
// an index by a check's read, so it reads the log first.
func (h *host) powerIsGone() bool {
	if !h.cutAhead {
		return false
	}
	if h.serves() {
		_, _ = tryReadBatches(h.process.partition().Log()) // the check's own read reports any other error
	}
	_, err := h.disk.Stat("data")
	return errors.Is(err, vfs.ErrCrashed)
}

func (c *cluster) cutPower(h *host, seed uint32) {
	after := h.disk.AfterCrash(uint64(seed))
	if c.rollsBack && !h.damaged && (h.earlierDisk == nil || seed%2 == 0) {
		h.earlierDisk = h.disk.AfterCrash(uint64(seed))
	}
	c.end(h, false)
	c.mount(h, after)
	h.cutAhead = false
}

func (c *cluster) String() string {
	m := c.meta()
	var b strings.Builder
	fmt.Fprintf(&b, "leader %d/e%d replicas %v isr %v elr %v last %v committed %d",
		m.Leader, m.LeaderEpoch, m.Replicas, m.ISR, m.ELR, m.LastISR().Members, len(c.committed))
	if u := m.LastISR().Unclean; u.Epoch > 0 {
		fmt.Fprintf(&b, " unclean e%d end %d", u.Epoch, u.End)
	}
	for _, h := range c.hosts {
		fmt.Fprintf(&b, " | %d:", h.id)
		if !c.Image().Broker(h.id).Active() {
			b.WriteString(" fenced")
		}
		if m.Directory(h.id) == kmeta.LostDirectory {
			b.WriteString(" LOST")
		}
		switch part := h.process.partition(); {
		case h.process == nil:
			b.WriteString(" down")
		case part == nil:
		case part.CheckReplica(-1) != nil:
			b.WriteString(" offline")
		default:
			leader, epoch := part.Leader()
			log := part.Log()
			fmt.Fprintf(&b, " %d/e%d log %d-%d hw %d %v", leader, epoch, log.StartOffset(), log.EndOffset(), part.HighWatermark(), log.Epochs())
		}
	}
	return b.String()
}
