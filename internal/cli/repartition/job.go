package repartition

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const (
	followEach = 500 * time.Millisecond
	// metadataLag is how long a broker may take to learn of the new target.
	metadataLag = 2 * time.Second
)

// options are the command line.
type options struct {
	Source, Target string
	Partitions     int    // 0: the number that the first run was given
	Partitioner    string // "": the one that an earlier run chose; the first run detects it
	MergeByTime    bool
	NoACLs         bool

	DryRun, Follow, Finish, CopyLate bool
	KeepExpired, DropExpired         bool

	Quiet      time.Duration
	Configs    map[string]string
	SkipGroups []string
}

// A job is one run of the command. It belongs to one goroutine.
type job struct {
	options
	client        *kgo.Client
	admin         *kadm.Client
	patience      time.Duration // of each step
	connection    []kgo.Opt
	out, warnings io.Writer
	confirm       func(ctx context.Context, question string) error
	progress      func(copied, offsetsLeft int64)

	// Tests change these.
	writes                           context.Context // of transactions, which an interrupt does not end
	now                              func() time.Time
	recordsPerTransaction, readBytes int
	removedPerCheck                  int

	source, target, progressTopic *topic
	sourceConfigs, sourceOwn      map[string]string
	targetConfigs                 map[string]string
	state                         state
	progressRead                  int64 // the next offset of statePartition
	isKnownCopy                   bool  // the cluster erases from the target too

	run      string      // tells this run's entries from others
	producer *kgo.Client // nil until takeOver
	produced sync.WaitGroup
	refusal  atomic.Pointer[error] // the first error of a produced record
}

func newJob(ctx context.Context, o options, connection []kgo.Opt, patience time.Duration) (*job, error) {
	connection = append(slices.Clone(connection), kgo.MetadataMinAge(100*time.Millisecond))
	cl, err := kgo.NewClient(append(slices.Clone(connection), kgo.BrokerMaxReadBytes(batchBytesMax+(4<<20)))...)
	if err != nil {
		return nil, err
	}
	return &job{
		options: o, client: cl, admin: kadm.NewClient(cl), patience: patience, connection: connection,
		writes: context.WithoutCancel(ctx), now: time.Now, recordsPerTransaction: recordsPerTransaction, readBytes: readBytes,
		removedPerCheck: removedPerCheck,
	}, nil
}

func (j *job) close() {
	j.client.Close()
	if j.producer != nil {
		j.producer.Close()
	}
}

func (j *job) say(format string, args ...any) {
	fmt.Fprintln(j.out, command.Printable(fmt.Sprintf(format, args...)))
}

func count(n int64, thing string) string { return command.Count(n, thing) }

// hopeless returns the error for a failure that no later run can get past.
func (j *job) hopeless(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	if j.state.Finished { // the target is in use
		return err
	}
	return fmt.Errorf("%w.\nTo start over, delete the topics %s and %s", err, j.Target, progressPrefix+j.Target)
}

func (j *job) do(ctx context.Context) error {
	// A run that will be refused must not fence one that works.
	if err := j.inspect(ctx); err != nil {
		return err
	}
	if j.nothingToWrite() {
		return j.conclude(ctx)
	}
	sample, err := j.sample(ctx)
	if err != nil {
		return err
	}
	if j.state.Partitioner == "" && j.state.Copied == 0 {
		if j.Partitioner, err = sample.choose(j.Partitioner, j.MergeByTime || j.state.MergeByTime); err != nil {
			return err
		}
	}
	j.showPlan()
	if j.DryRun {
		return j.preview(ctx)
	}
	if err := j.copyACLs(ctx); err != nil {
		return err
	}
	if err := j.begin(ctx, sample.codec()); err != nil {
		return err
	}
	if err := j.storeOriginal(ctx); err != nil {
		return err
	}
	if !j.state.Finished {
		if err := j.copy(ctx); err != nil || !j.Finish {
			return err
		} else if err := j.finish(ctx); err != nil {
			return err
		}
	}
	return j.conclude(ctx)
}

// nothingToWrite reports whether the copy is complete, so that this run only looks for late records.
func (j *job) nothingToWrite() bool { return j.state.Released && !j.CopyLate }

// inspect reads the source, the target and the state that earlier runs have stored, and changes nothing.
func (j *job) inspect(ctx context.Context) (err error) {
	if err := j.loadSource(ctx); err != nil {
		return err
	}
	j.progressTopic, err = j.topic(ctx, progressPrefix+j.Target)
	if err == nil && j.progressTopic != nil {
		err = j.readUnfenced(ctx)
	}
	if err != nil {
		return err
	} else if err := j.checkArguments(); err != nil {
		return err
	}
	if j.state.Source != "" && j.state.TargetID == nil { // a run may have crashed after creating the target; begin decides
		return nil
	}
	refusal := j.loadTarget(ctx)
	if refusal == nil || j.progressTopic == nil {
		return refusal
	}
	// A run changes the target as soon as its commit returns, which is before the marker lets others read the entry. So the target
	// can be ahead of the state that was read. Then begin decides. keeps I2
	ends, err := j.offsets(ctx, j.progressTopic, client.HighWatermark)
	if err != nil || ends[statePartition] <= j.progressRead {
		return refusal
	}
	j.target = nil
	return nil
}

func (j *job) loadSource(ctx context.Context) (err error) {
	if j.source, err = j.topic(ctx, j.Source); err != nil {
		return err
	} else if j.source == nil {
		return fmt.Errorf("no such topic %q; see quire topic list", j.Source)
	} else if j.source.internal {
		return fmt.Errorf("%s is an internal topic", j.Source)
	}
	j.sourceConfigs, j.sourceOwn, err = j.configs(ctx, j.Source)
	return err
}

// checkArguments compares the command line and the source with the state that earlier runs have stored.
func (j *job) checkArguments() error {
	switch s := j.state; {
	case j.CopyLate && !s.Finished:
		return errors.New("--copy-late is for records that arrive after --finish")
	case s.Source == "" && j.Partitions == 0:
		return errors.New("the first run needs --partitions")
	case s.Source == "":
		return nil
	case s.Source != j.Source:
		return fmt.Errorf("%s is a copy of topic %s: choose another name for the target", j.Target, s.Source)
	case !bytes.Equal(s.SourceID, j.source.id[:]):
		return j.hopeless("topic %s was deleted and created again", j.Source)
	case s.SourcePartitions != len(j.source.leaders):
		return j.hopeless("topic %s had %s when the copy began, and now has %d", j.Source, count(int64(s.SourcePartitions), "partition"), len(j.source.leaders))
	case j.Partitions != 0 && j.Partitions != s.Partitions:
		return j.hopeless("the copy began with --partitions %d", s.Partitions)
	case j.Partitioner != "" && s.Partitioner != "" && j.Partitioner != s.Partitioner:
		return j.hopeless("the copy began with --partitioner %s", s.Partitioner)
	}
	return nil
}

// loadTarget looks up the target, and refuses a topic of that name that this copy has not created.
func (j *job) loadTarget(ctx context.Context) (err error) {
	client.Retry{Until: time.Now().Add(min(metadataLag, j.patience))}.Poll(ctx, func() bool {
		j.target, err = j.topic(ctx, j.Target)
		notShownYet := err == nil && j.target == nil && j.state.TargetID != nil
		return !notShownYet
	})
	err = cmp.Or(err, ctx.Err())
	switch {
	case err != nil:
		return err
	case j.target == nil && j.state.TargetID == nil: // not created yet
		return nil
	case j.state.TargetID == nil:
		return j.taken()
	case j.target == nil || !bytes.Equal(j.state.TargetID, j.target.id[:]):
		return fmt.Errorf("topic %s was deleted after the copy began. To start over, delete topic %s", j.Target, j.progressTopic.name)
	case j.state.Finished:
		return nil
	case len(j.target.leaders) != j.state.Partitions:
		return j.hopeless("partitions were added to topic %s", j.Target)
	}
	return j.checkHeld(ctx)
}

func (j *job) taken() error {
	return fmt.Errorf("topic %s exists, and is not a copy that this command began: delete it, or choose another name", j.Target)
}

// begin takes over, and creates what is missing.
func (j *job) begin(ctx context.Context, codec kgo.CompressionCodec) (err error) {
	if j.progressTopic == nil {
		if j.progressTopic, err = j.create(ctx, progressPrefix+j.Target, progressPartitions, j.source.replicas,
			j.progressConfigs()); err != nil {
			return err
		}
	}
	if err := j.takeOver(ctx, codec); err != nil {
		return err
	} else if err := j.checkArguments(); err != nil {
		return err
	}
	entry := &state{Partitioner: j.Partitioner, MergeByTime: j.MergeByTime}
	if j.state.Source == "" {
		starts, err := j.offsets(ctx, j.source, client.LogStart)
		if err != nil {
			return err
		}
		entry.Source, entry.SourceID, entry.SourcePartitions, entry.Partitions, entry.Positions = j.Source, j.source.id[:], len(starts), j.Partitions, map[int]int64{}
		for p, start := range starts {
			entry.Positions[p] = start
		}
	}
	if err := j.commit(entry, nil); err != nil {
		return err
	} else if j.state.TargetID != nil {
		return j.loadTarget(ctx)
	}
	// A run that crashed may have created the target. Then it is empty, and has the holds.
	if j.target, err = j.create(ctx, j.Target, j.state.Partitions, j.source.replicas, j.heldConfigs()); err != nil {
		return fmt.Errorf("%w\nTo use other arguments, first delete topic %s", err, j.progressTopic.name)
	}
	if ends, err := j.offsets(ctx, j.target, client.HighWatermark); err != nil {
		return err
	} else if len(ends) != j.state.Partitions || slices.Max(ends) > 0 {
		return j.taken()
	} else if err := j.checkHeld(ctx); err != nil {
		return err
	}
	return j.commit(&state{TargetID: j.target.id[:]}, nil)
}

func (j *job) showPlan() {
	how := "No record has a key yet."
	if name := cmp.Or(j.state.Partitioner, j.Partitioner); name != "" {
		how = "The partitioner is " + name + "."
	}
	j.say("From %s with %s to %s with %d. %s", j.Source, count(int64(len(j.source.leaders)), "partition"), j.Target, cmp.Or(j.state.Partitions, j.Partitions), how)
	if j.state.Copied > 0 {
		j.say("Earlier runs copied %s.", count(j.state.Copied, "record"))
	}
}

// preview shows what a finish would say about the records that are copied so far.
func (j *job) preview(ctx context.Context) error {
	if j.target != nil {
		groups, err := j.groups(ctx)
		if err != nil {
			return err
		}
		ends, err := j.offsets(ctx, j.target, client.HighWatermark)
		if err != nil {
			return err
		} else if err := j.translate(ctx, groups, ends); err != nil {
			return err
		}
		j.showResult(groups, j.state.Aborted)
	}
	j.say("Dry run: nothing was changed.")
	return nil
}

func (j *job) copy(ctx context.Context) error {
	before := j.state.Copied
	err := j.copyRound(ctx)
	if err != nil {
		return err
	}
	next := " When the producers and consumers of " + j.Source + " have stopped, run the command with --finish."
	if j.Finish {
		next = ""
	}
	j.say("Copied %s, up to the present end.%s", count(j.state.Copied-before, "record"), next)
	for j.Follow && err == nil {
		timing.Sleep(ctx, followEach)
		if err = j.checkOwner(ctx); err == nil {
			err = j.copyRound(ctx)
		}
	}
	if err == errFenced { // a timeout does not count
		j.say("Another run has taken over.")
		return nil
	}
	return err
}

// isInternal reports whether a name is reserved for the cluster or for this command.
func isInternal(name string) bool {
	return strings.HasPrefix(name, progressPrefix) ||
		slices.Contains([]string{"__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata", "__remote_log_metadata"}, name)
}
