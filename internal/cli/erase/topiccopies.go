package erase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/erase/eraseclient"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
)

// A topicCopy is the erasure of the same keys from a topic that has records of the command's topic.
// If it is left out or fails, the brokers name the topic in the report of the original.
type topicCopy struct {
	eraseCommand
	request     *erasedkeys.Request
	isCompacted bool
	tombstones  []tombstone
}

func summaryOf(r *erasedkeys.Request) []erase.Summary {
	return []erase.Summary{{ID: r.ID, Topic: r.Topic, TopicID: r.TopicID, Time: r.Time, Keys: r.Keys()}}
}

// planCopies counts the records in each copy of the topic. It returns the copies that can be erased from, also with an error.
func (e *eraseCommand) planCopies(ctx context.Context, topicID [16]byte) (planned []*topicCopy, _ error) {
	all, origins, err := e.Relatives(ctx, topicID)
	for _, o := range origins {
		if !o.Deleted {
			const text = "Topic %s is a copy of %s, which keeps its records. To erase from both, give --topic %[2]s.\n"
			fmt.Fprintf(e.out, text, e.topic, o.Topic)
		}
	}
	errs := []error{err}
	for _, found := range all {
		fmt.Fprintf(e.out, "Topic %s has copies of the records of %s.\n", found.Topic, e.topic)
		c := &topicCopy{eraseCommand: *e}
		c.topic, c.isCopy, c.tombstone, c.found, c.forms = found.Topic, true, false, 0, slices.Clone(e.forms)
		if err := c.plan(ctx, found.Shared); err != nil {
			errs = append(errs, fmt.Errorf("the keys are not erased from topic %s: %w", c.topic, err))
		} else {
			planned = append(planned, c)
		}
	}
	return planned, errors.Join(errs...)
}

func (c *topicCopy) plan(ctx context.Context, isShared bool) (err error) {
	if c.request, err = c.newRequest(ctx); err != nil {
		return err
	}
	if c.isCompacted, err = c.compacted(ctx); err != nil {
		return err
	}
	if c.tombstones, err = c.count(ctx, c.request); err != nil {
		return err
	}
	if isShared && (c.found > 0 || !c.countedAll) {
		return fmt.Errorf("it also has dead letters of other topics or records of its own, and would lose those with the same keys. "+
			"If that is meant, run quire erase --topic %s", c.topic)
	}
	c.request.Repeats = true
	return nil
}

// eraseCopies returns a report for each request that it has stored. It first waits until the brokers no longer serve the records of
// the original, so that they are not copied again.
func (e *eraseCommand) eraseCopies(ctx context.Context, original *erasedkeys.Request, copies []*topicCopy) ([]*eraseclient.Report, error) {
	if len(copies) == 0 {
		return nil, nil
	}
	if err := e.Await(ctx, summaryOf(original), e.connection.WaitEnd(ctx)); err != nil {
		return nil, err
	}
	var reports []*eraseclient.Report
	var errs []error
	for _, c := range copies {
		c.tombstone = e.tombstone && c.isCompacted
		report, err := c.carryOut(ctx)
		if report != nil {
			reports = append(reports, report)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("topic %s: %w", c.topic, err))
		}
	}
	return reports, errors.Join(errs...)
}

func (c *topicCopy) carryOut(ctx context.Context) (*eraseclient.Report, error) {
	if c.tombstone {
		if !c.countedAll {
			return nil, errors.New("tombstones would be missing for what was not counted, so nothing was erased from it")
		}
		if err := c.checkTombstones(ctx, c.request, c.tombstones); err != nil {
			return nil, err
		}
	}
	stillWritten := c.awaitRepartitioning(ctx)
	if err := c.Submit(ctx, c.request, false); err != nil {
		return nil, err
	}
	fmt.Fprintf(c.out, "Request %s for topic %s is stored.\n", c.request.ID, c.topic)
	var unwritten error
	if c.tombstone {
		unwritten = c.writeTombstones(ctx, c.tombstones)
	}
	report, err := c.Report(ctx, summaryOf(c.request), c.connection.WaitEnd(ctx))
	return report, errors.Join(stillWritten, unwritten, err)
}

// awaitRepartitioning waits for the open transaction of a run that writes the copy; see eraseclient.ProgressPrefix.
func (c *topicCopy) awaitRepartitioning(ctx context.Context) error {
	name, written := eraseclient.ProgressPrefix+c.topic, int64(-1)
	progress, requests := []client.TopicPartition{{Topic: name}}, client.Once(c.admin.Client)
	limit := min(2*client.TransactionTimeout, time.Until(c.connection.WaitEnd(ctx)))
	err := client.Step(ctx, limit, "waiting for its repartitioning", func(ctx context.Context) error {
		if written < 0 {
			v, err := c.admin.View(ctx, name)
			if err != nil {
				return err
			}
			unseen := []int16{kerr.UnknownTopicOrPartition.Code, kerr.InvalidTopicException.Code, kerr.TopicAuthorizationFailed.Code}
			if t := v.Topics[name]; t == nil || slices.Contains(unseen, t.ErrorCode) {
				return nil
			}
			ends, err := requests.Bounds(ctx, progress, client.HighWatermark, nil)
			if err != nil {
				return err
			}
			written = ends[0]
		}
		stable, err := requests.Bounds(ctx, progress, client.LastStable, nil)
		if err == nil && stable[0] < written {
			return client.Transientf("topic %s has an open transaction", name)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%w. It may write the keys again, so repeat the erasure", err)
	}
	return nil
}

// andCopies continues the name of a topic in a question.
func andCopies(copies []*topicCopy) (text string) {
	for _, c := range copies {
		text += " and from its copy " + c.topic
	}
	return text
}
