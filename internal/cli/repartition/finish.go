package repartition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// finish moves the groups to the target and gives it its configs, if the source and its groups stand still.
func (j *job) finish(ctx context.Context) error {
	groups, err := j.stoppedGroups(ctx)
	if err != nil {
		return err
	}
	timing.Sleep(ctx, j.Quiet)
	if err := j.checkStill(ctx, groups); err != nil {
		return err
	}
	// The markers of a transaction are written before the next one begins, so after this one all that was copied can be read.
	if err := j.commit(&state{}, nil); err != nil {
		return err
	}
	ends, aborted, err := j.checkTarget(ctx)
	if err != nil {
		return err
	}
	configs, err := j.chooseRetention()
	if err != nil {
		return err
	}
	if err := j.release(ctx, configs, true); err != nil {
		return err
	} else if err := j.translate(ctx, groups, ends); err != nil {
		return err
	}
	j.showResult(groups, aborted)
	if err := j.confirm(ctx, fmt.Sprintf("Set the offsets of %s in %s, and give it the configs of %s?", count(int64(len(groups)), "group"), j.Target, j.Source)); err != nil {
		return err
	}
	// The question may have taken long.
	if err := j.commit(&state{}, nil); err != nil {
		return err
	} else if err := j.checkStill(ctx, groups); err != nil {
		return err
	} else if _, _, err := j.checkTarget(ctx); err != nil {
		return err
	}
	if configs, err = j.chooseRetention(); err != nil {
		return err
	}
	for _, g := range groups {
		if err := j.setOffsets(ctx, g); err != nil {
			return err
		}
	}
	return j.commit(&state{Finished: true, Configs: configs}, nil)
}

func (j *job) stoppedGroups(ctx context.Context) ([]*group, error) {
	groups, err := j.groups(ctx)
	if at := slices.IndexFunc(groups, func(g *group) bool { return g.active }); at >= 0 {
		return nil, activeError(groups[at].name)
	}
	return groups, err
}

// checkStill fails if the source has records that were not copied, or if its groups have moved.
func (j *job) checkStill(ctx context.Context, before []*group) error {
	if n, err := j.uncopied(ctx); err != nil {
		return err
	} else if n > 0 {
		return fmt.Errorf("%s arrived in %s during the finish: stop its producers, and run the command again", count(n, "record"), j.Source)
	}
	now, err := j.stoppedGroups(ctx)
	if err == nil && !slices.EqualFunc(before, now, sameOffsets) {
		err = errors.New("a group committed offsets in " + j.Source + " during the finish: stop its consumers, and run the command again")
	}
	return err
}

// uncopied counts the source's committed records after the positions. An open transaction is an error.
func (j *job) uncopied(ctx context.Context) (total int64, _ error) {
	written, err := j.offsets(ctx, j.source, client.HighWatermark)
	if err != nil {
		return 0, err
	}
	ends, err := j.checkSource(ctx)
	if err != nil {
		return 0, err
	}
	for p, end := range ends {
		if end < written[p] {
			return 0, fmt.Errorf("%s-%d has an open transaction at offset %d: let its producer end it, or wait for its timeout. "+
				"quire kafka-transactions describe-producers shows whose it is", j.Source, p, end)
		}
		n, err := j.count(ctx, span{topic: j.source, partition: p, from: j.state.Positions[p], to: end})
		total += n
		if err != nil {
			return 0, err
		}
	}
	return total, nil
}

// checkTarget returns the target's ends and its aborted records, if it holds the copy and nothing else.
func (j *job) checkTarget(ctx context.Context) (ends []int64, aborted int64, err error) {
	if err := cmp.Or(j.loadTarget(ctx), ctx.Err()); err != nil {
		return nil, 0, err
	}
	ends, err = j.offsets(ctx, j.target, client.HighWatermark)
	for p := 0; err == nil && p < len(ends); p++ {
		var n int64
		n, err = j.checkGap(ctx, p, ends[p])
		aborted += n
	}
	return ends, j.state.Aborted + aborted, err
}

func (j *job) showResult(groups []*group, aborted int64) {
	var rows [][]string
	for _, g := range groups {
		rows = append(rows, []string{g.name, strconv.FormatInt(g.unread, 10), strconv.FormatInt(g.again, 10)})
	}
	if len(rows) > 0 {
		command.WriteTable(j.out, []string{"GROUP", "UNREAD", "READS AGAIN"}, rows)
	}
	warnings := append(j.retentionWarnings(), j.validationWarnings()...)
	if aborted > 0 {
		warnings = append(warnings, fmt.Sprintf("Failed runs left %s of aborted transactions in %s. Consumers need isolation.level=read_committed, or they also get those, out of order.", count(aborted, "record"), j.Target))
	}
	if s := j.state; s.Misplaced > 0 {
		warnings = append(warnings, fmt.Sprintf("%s had a key that %s puts in another partition of %s. Timestamps ordered those keys, and %s had an older timestamp than one copied earlier.",
			count(s.Misplaced, "record"), s.Partitioner, j.Source, count(s.Backward, "record")))
	}
	for _, w := range warnings {
		fmt.Fprintln(j.warnings, "Warning: "+w)
	}
}

// conclude takes the steps after the finish, and looks for records that came too late.
func (j *job) conclude(ctx context.Context) error {
	if !j.state.Released {
		if err := j.release(ctx, j.state.Configs, false); err != nil {
			return err
		} else if err := j.commit(&state{Released: true}, nil); err != nil {
			return err
		}
	}
	if j.CopyLate {
		before := j.state.Copied
		if err := j.copyRound(ctx); err != nil {
			return err
		}
		j.say("Copied %s.", count(j.state.Copied-before, "late record"))
	}
	if n, err := j.uncopied(ctx); err != nil {
		return fmt.Errorf("the copy is finished, but there may be later records: %w", err)
	} else if n > 0 {
		return fmt.Errorf("%s arrived in %s after the finish. Stop the producer, and append them to %s with --copy-late; they then follow newer records of their keys",
			count(n, "record"), j.Source, j.Target)
	}
	j.say("Finished: %s has all %s of %s. Start the clients on %[1]s. Once nothing uses %[3]s, you can delete %[3]s and %[4]s.", j.Target,
		count(j.state.Copied, "record"), j.Source, j.progressTopic.name)
	return nil
}
