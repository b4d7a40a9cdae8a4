package cluster

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/private"
)

const electAbout = `Ends the wait of partitions that have no leader, and elects the live replica with the best log.
It first shows each replica's log, and says whether the election means no loss, a possible loss or a certain loss of acknowledged records.
Lost records never get their offsets back. If a replica returns with them, quire cluster restore-loss writes them again.
If a name is both a topic and a partition, write orders:1 for partition 1 of orders, or --topic orders-1 for the topic.
With ACLs, the plan needs Describe on the cluster and on the named topics, and the election needs Alter on the cluster.
Exit code: 0 the partitions have leaders, or --dry-run found that they can get them; 1 they do not; 2 usage error.`

const electExample = `  quire cluster elect orders-0 --dry-run
  quire cluster elect orders payments
  quire cluster elect --all`

// Elect is `quire cluster elect`.
func Elect(env command.Env) *cobra.Command {
	c := newClusterCommand(env, &cobra.Command{
		Use:               "elect ((TOPIC | TOPIC-PARTITION)... | --all) [--dry-run] [--yes]",
		Short:             "end the wait of partitions without a leader, after showing what that drops",
		Long:              electAbout,
		Example:           electExample,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: connect.CompleteTopics,
	})
	all := c.Flags().Bool("all", false, "elect in all partitions that have no leader")
	topics := c.Flags().StringArray("topic", nil, "elect in this `TOPIC`, even if a partition has the same name; can be repeated")
	c.RunE = func(_ *cobra.Command, names []string) error {
		if *all == (len(names)+len(*topics) > 0) {
			return command.Usagef("expected topics or partitions, or else --all")
		}
		return c.run(func(ctx context.Context) error {
			if *all {
				return c.elect(ctx, nil)
			}
			resp, err := c.admin.Metadata(ctx, "listTopics", nil)
			if err != nil {
				return err
			}
			chosen, err := choosePartitions(resp.Topics, names, *topics)
			if err != nil {
				return err
			}
			return c.elect(ctx, chosen)
		})
	}
	return c.Command
}

func (c *clusterCommand) elect(ctx context.Context, chosen partitionSet) error {
	plan, err := c.planElections(ctx, chosen)
	if err != nil {
		return err
	}
	for _, e := range plan.open {
		c.showElection(e)
	}
	switch {
	case len(plan.possible) == 0 && plan.left == nil:
		c.say("There is nothing to elect: the partitions have leaders.")
		return nil
	case len(plan.possible) == 0:
		return plan.left
	case *c.dryRun:
		c.say("Dry run: nothing was changed.")
		return plan.left
	}
	if err := command.Confirm(ctx, c.env, plan.question(), *c.yes); err != nil {
		return err
	}
	now, err := c.planElections(ctx, chosen)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(now.outcomes(), plan.outcomes()) {
		return errors.New("the replicas have changed since they were shown, and nothing was elected: run the command again")
	}
	showSkipping := c.watchGroups(ctx, now)
	elected, err := c.force(ctx, plan.possible)
	showSkipping(elected)
	if err != nil {
		return errors.Join(client.Needs(err, "Alter on the cluster"), plan.left)
	}
	if plan.mayLose() {
		c.say("quire cluster losses lists what may be lost, until you acknowledge it.")
	}
	return plan.left
}

// An electionPlan has the partitions without a leader that a command names.
type electionPlan struct {
	open     []logelection.Status
	possible []logelection.Status // those of open that have a replica to elect
	left     error                // names the partitions that will stay without a leader
}

// outcomes returns what the operator has agreed to.
func (p electionPlan) outcomes() (all []any) {
	for _, e := range p.possible {
		all = append(all, e.Name(), e.Best, e.Drops, e.Loss)
	}
	return all
}

// mayLose reports whether an election may drop acknowledged records.
func (p electionPlan) mayLose() bool {
	return slices.ContainsFunc(p.possible, func(e logelection.Status) bool { return e.Loss.Kind != logelection.NoLoss })
}

func (p electionPlan) question() string {
	switch {
	case slices.ContainsFunc(p.possible, func(e logelection.Status) bool { return e.Loss.Kind == logelection.CertainLoss }):
		return "Elect now, and lose acknowledged records for good?"
	case p.mayLose():
		return "Elect now, and perhaps lose acknowledged records for good?"
	}
	return "Elect now? No acknowledged record is lost."
}

// planElections takes nil for all partitions.
func (c *clusterCommand) planElections(ctx context.Context, chosen partitionSet) (plan electionPlan, err error) {
	var report admin.ElectionsReport
	if err := c.get(ctx, "/elections", nil, &report); err != nil {
		return plan, err
	}
	if report.Unknown != "" {
		return plan, fmt.Errorf("the replicas' logs are unknown: %s", report.Unknown)
	}
	named := func(partition string) bool { return chosen == nil || chosen[partition] }
	for _, e := range report.Elections {
		if !named(e.Name()) {
			continue
		}
		if e.Best >= 0 && e.Loss == nil {
			return plan, errOlderRelease
		}
		plan.open = append(plan.open, e)
		if e.Best >= 0 {
			plan.possible = append(plan.possible, e)
		} else {
			plan.left = errors.Join(plan.left, fmt.Errorf("%s has no live replica with a usable log: start one of its brokers", e.Name()))
		}
	}
	for _, name := range report.NotCompared {
		if named(name) {
			plan.left = errors.Join(plan.left, fmt.Errorf("%s has only one replica, or one on a broker that does not describe its log: "+
				"start its brokers, or use kafka-leader-election --election-type unclean", name))
		}
	}
	return plan, nil
}

// A partitionSet has partitions as TOPIC-PARTITION, which no two share.
type partitionSet map[string]bool

// choosePartitions returns the partitions that the arguments and the flag --topic name. It fails for a name with no meaning, or two.
func choosePartitions(existing []kmsg.MetadataResponseTopic, names, topics []string) (partitionSet, error) {
	ofTopic := map[string][]string{}
	withColon := map[string]string{} // TOPIC:PARTITION, by TOPIC-PARTITION
	byColon := map[string]string{}
	for _, t := range existing {
		for _, p := range t.Partitions {
			name, exact := fmt.Sprintf("%s-%d", *t.Topic, p.Partition), fmt.Sprintf("%s:%d", *t.Topic, p.Partition)
			ofTopic[*t.Topic] = append(ofTopic[*t.Topic], name)
			withColon[name], byColon[exact] = exact, name
		}
	}
	chosen := partitionSet{}
	for _, name := range names {
		switch isTopic, isPartition := ofTopic[name] != nil, withColon[name] != ""; {
		case isTopic && isPartition:
			return nil, fmt.Errorf("%q is both a partition and a topic, and nothing was elected: write %s for the partition, "+
				"or --topic %s for the topic", name, withColon[name], name)
		case isTopic:
			topics = append(topics, name)
		case isPartition:
			chosen[name] = true
		case byColon[name] != "":
			chosen[byColon[name]] = true
		default:
			return nil, fmt.Errorf("there is no topic or partition %q that this user may describe", name)
		}
	}
	for _, topic := range topics {
		if ofTopic[topic] == nil {
			return nil, fmt.Errorf("there is no topic %q that this user may describe", topic)
		}
		for _, name := range ofTopic[topic] {
			chosen[name] = true
		}
	}
	return chosen, nil
}

func (c *clusterCommand) force(ctx context.Context, elections []logelection.Status) (elected []client.TopicPartition, failed error) {
	req := kmsg.NewPtrElectLeadersRequest()
	req.ElectionType = 1 // unclean
	req.UnknownTags.Set(private.ForceTag, nil)
	for _, e := range elections {
		req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: e.Topic, Partitions: []int32{e.Partition}})
	}
	resp, err := client.Call[*kmsg.ElectLeadersResponse](ctx, c.admin, "electLeaders", req)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				elected = append(elected, client.TopicPartition{Topic: t.Topic, Partition: p.Partition})
			}
			if err := kerr.ErrorForCode(p.ErrorCode); err == nil || errors.Is(err, kerr.ElectionNotNeeded) {
				c.say("%s-%d has a leader.", t.Topic, p.Partition)
			} else {
				failed = errors.Join(failed, fmt.Errorf("%s-%d has no leader: %w", t.Topic, p.Partition, err))
			}
		}
	}
	return elected, failed
}

func (c *clusterCommand) showElection(e logelection.Status) {
	c.say("%s has no leader:", e.Name())
	for _, line := range e.Explanation {
		c.say("  %s", line)
	}
}

// These bound the elections in `quire cluster status`, as text and as JSON.
const electionsShown = 5

func (c *clusterCommand) showElections(r *admin.ElectionsReport) {
	if r == nil || (r.Total == 0 && r.Unknown == "") {
		return
	}
	c.say("")
	if r.Unknown != "" {
		c.say("The elections of partitions without a leader are not shown: %s", r.Unknown)
		return
	}
	for _, e := range r.Elections[:min(len(r.Elections), electionsShown)] {
		c.showElection(e)
	}
	if r.Total > electionsShown {
		c.say("And %d more. quire cluster elect --all --dry-run shows them all.", r.Total-electionsShown)
	}
}
