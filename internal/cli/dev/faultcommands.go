package dev

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/command"
)

// faultCommands is `quire dev fault`.
func faultCommands(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "fault", Short: "inject faults into a running quire dev"}
	return command.Group(c, nil,
		delay(env), fail(env), disconnect(env), loseResponse(env), list(env), clearFaults(env), reset(env), listNames(env),
		nodeCommand(env, "stop", "stop nodes as SIGTERM would: their leaderships move first", "Stopped"),
		nodeCommand(env, "kill", "stop nodes as kill -9 would", "Killed"),
		nodeCommand(env, "restart", "start nodes again with their addresses and data, after stopping those that run", "Restarted"),
		moveLeader(env), moveCoordinator(env), rebalance(env), expireMember(env),
	)
}

// selection defines the flags that select the requests of a fault.
func (c *faultCommand) selection(spec *faultSpec) {
	c.Flags().StringVar(&spec.API, "api", "Produce", "select the requests of this `API`, such as Fetch or OffsetCommit")
	command.Offer(c.Flags(), "api", slices.Sorted(maps.Keys(apisByName()))...)
	c.Flags().StringVar(&spec.Topic, "topic", "", "select only requests that name this `TOPIC`")
	c.Flags().Int("partition", 0, "select only requests that name the partition `N`")
	c.Flags().StringVar(&spec.Group, "group", "", "select only requests that name this `GROUP`")
	c.Flags().StringVar(&spec.ClientID, "client-id", "", "select only requests with this client `ID`")
	c.Flags().IntVar(&spec.Node, "node", 0, "select only requests to node `N`")
	c.Flags().IntVar(&spec.Times, "times", spec.Times, "end after `N` requests; 0 goes on until quire dev fault clear")
}

func (c *faultCommand) afterHandling(spec *faultSpec) {
	c.Flags().BoolVar(&spec.AfterHandling, "after-handling", false, "let the request take effect first")
}

func (c *faultCommand) inject(spec faultSpec) error {
	for name, isZero := range map[string]bool{
		"api": spec.API == "", "topic": spec.Topic == "", "group": spec.Group == "",
		"client-id": spec.ClientID == "", "node": spec.Node == 0,
	} {
		if isZero && c.Flags().Changed(name) {
			return command.Usagef("--%s %q selects nothing: give it a value, or leave it out", name, c.Flag(name).Value)
		}
	}
	if partition, err := c.Flags().GetInt("partition"); err == nil && c.Flags().Changed("partition") {
		spec.Partition = &partition
	}
	var added faultState
	err := c.call(http.MethodPost, "/faults", spec, &added)
	return c.report(err, "Injected fault %d.", added.ID)
}

func delay(env command.Env) *cobra.Command {
	var spec faultSpec
	c := newFaultCommand(env, &cobra.Command{
		Use:     "delay DURATION",
		Short:   "hold requests back",
		Long:    "Holds requests back, and the later requests on their connections.",
		Example: "  quire dev fault delay 2s --api Fetch",
		Args:    command.Args(1, 1, "a duration, such as 500ms"),
	})
	c.selection(&spec)
	c.afterHandling(&spec)
	c.RunE = func(_ *cobra.Command, words []string) error {
		d, err := time.ParseDuration(words[0])
		if err != nil || d < time.Millisecond {
			return command.Usagef("%q is not a duration of at least 1ms, such as 500ms or 2s", words[0])
		}
		spec.DelayMs = d.Milliseconds()
		return c.inject(spec)
	}
	return c.Command
}

func fail(env command.Env) *cobra.Command {
	var spec faultSpec
	c := newFaultCommand(env, &cobra.Command{
		Use:   "fail ERROR",
		Short: "answer requests with an error",
		Long: "Answers requests with one of Kafka's errors. With --topic, --partition or --group, the rest of a request succeeds.\n" +
			"If the response has no field for an error, the connection is closed.",
		Example: "  quire dev fault fail NOT_ENOUGH_REPLICAS --topic orders --times 2",
		Args:    command.Args(1, 1, "the name of an error, such as NOT_ENOUGH_REPLICAS"),
	})
	errorNames := func() []string { return slices.Sorted(maps.Keys(errorsByName())) }
	c.ValidArgsFunction = command.ByPosition(command.CompleteWords(errorNames))
	c.selection(&spec)
	c.afterHandling(&spec)
	c.RunE = func(_ *cobra.Command, words []string) error {
		spec.Error = words[0]
		return c.inject(spec)
	}
	return c.Command
}

func disconnect(env command.Env) *cobra.Command {
	c := newFaultCommand(env, &cobra.Command{
		Use:     "disconnect",
		Short:   "close the connection instead of handling a request",
		Long:    "Closes the connection of a request, which has no effect.",
		Example: "  quire dev fault disconnect --api OffsetCommit --times 1",
		Args:    command.NoArgs,
	})
	return c.injecting(faultSpec{Disconnect: true})
}

func loseResponse(env command.Env) *cobra.Command {
	c := newFaultCommand(env, &cobra.Command{
		Use:   "lose-response",
		Short: "handle a request, and close the connection instead of answering",
		Long: "Lets a request take effect, and closes its connection instead of answering. A producer that retries then writes a\n" +
			"duplicate, unless it is idempotent.",
		Example: "  quire dev fault lose-response --topic orders",
		Args:    command.NoArgs,
	})
	return c.injecting(faultSpec{Disconnect: true, AfterHandling: true, Times: 1})
}

// injecting completes the declaration of a command that injects spec for the requests that its flags select.
func (c *faultCommand) injecting(spec faultSpec) *cobra.Command {
	c.selection(&spec)
	c.RunE = func(*cobra.Command, []string) error { return c.inject(spec) }
	return c.Command
}

func list(env command.Env) *cobra.Command {
	c := newFaultCommand(env, &cobra.Command{
		Use:     "list [--json]",
		Short:   "list the faults, and how many requests each has hit",
		Long:    "Lists the faults that were not removed. One that has hit nothing has selected no request.",
		Example: "  quire dev fault list",
		Args:    command.NoArgs,
	})
	asJSON := command.JSONFlag(c.Command)
	c.RunE = func(_ *cobra.Command, _ []string) error {
		var states faultStates
		if err := c.call(http.MethodGet, "/faults", nil, &states); err != nil {
			return err
		}
		if *asJSON {
			return command.WriteJSON(env.Stdout, states)
		}
		var rows [][]string
		for _, f := range states.Faults {
			hits := strconv.Itoa(f.Hits)
			if f.Times > 0 {
				hits += fmt.Sprint(" of ", f.Times)
			}
			fault, err := f.parse()
			if err != nil {
				return err
			}
			rows = append(rows, []string{strconv.Itoa(f.ID), f.API, cmp.Or(f.Topic, "-"), hits, fault.Effect()})
		}
		command.WriteTable(env.Stdout, []string{"ID", "API", "TOPIC", "HITS", "EFFECT"}, rows)
		return nil
	}
	return c.Command
}

func clearFaults(env command.Env) *cobra.Command {
	c := newFaultCommand(env, &cobra.Command{
		Use:     "clear [ID]",
		Short:   "remove faults",
		Long:    "Removes one fault, or all. A request that is being delayed waits out its delay.",
		Example: "  quire dev fault clear",
		Args:    command.Args(0, 1, "the id of a fault"),
	})
	c.RunE = func(_ *cobra.Command, words []string) error {
		if len(words) == 0 {
			return c.report(c.call(http.MethodDelete, "/faults", nil, &done{}), "Removed all faults.")
		}
		return c.report(c.call(http.MethodDelete, "/faults/"+url.PathEscape(words[0]), nil, &done{}), "Removed fault %s.", words[0])
	}
	return c.Command
}

func reset(env command.Env) *cobra.Command {
	c := newFaultCommand(env, &cobra.Command{
		Use:   "reset [--data]",
		Short: "remove all faults, and restart the nodes that are stopped",
		Long: "Removes all faults, restarts the stopped nodes, and waits until all replicas are in sync.\n" +
			"It names the faults that were never hit.",
		Example: "  quire dev fault reset",
		Args:    command.NoArgs,
	})
	var request resetRequest
	c.Flags().BoolVar(&request.Data, "data", false, "also empty each --topic, and delete the other topics and the groups without members")
	c.RunE = func(*cobra.Command, []string) error {
		var result warnings
		err := c.call(http.MethodPost, "/reset", request, &result)
		for _, warning := range result.Warnings {
			err = c.report(err, "Warning: %s", warning)
		}
		return c.report(err, "All nodes run, without faults.")
	}
	return c.Command
}

func listNames(env command.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "names",
		Short:   "list Kafka's names of errors and APIs",
		Long:    "Lists the names that a fault takes for its error and its API. Case and underscores do not matter.",
		Example: "  quire dev fault names",
		Args:    command.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			errorNames, apiNames := slices.Sorted(maps.Keys(errorsByName())), slices.Sorted(maps.Keys(apisByName()))
			_, err := fmt.Fprintf(env.Stdout, "Errors:\n  %s\n\nAPIs:\n  %s\n",
				strings.Join(errorNames, "\n  "), strings.Join(apiNames, "\n  "))
			return err
		},
	}
}

func nodeCommand(env command.Env, name, summary, did string) *cobra.Command {
	c := newFaultCommand(env, &cobra.Command{
		Use:     name + " [NODE]...",
		Short:   summary,
		Long:    "This will " + summary + ".\nWithout a node id, it applies to all nodes.",
		Example: "  quire dev fault " + name + " 2",
		Args:    command.Args(0, -1, "node ids"),
	})
	c.RunE = func(_ *cobra.Command, words []string) error {
		var choice nodeChoice
		for _, word := range words {
			id, err := strconv.Atoi(word)
			if err != nil {
				return command.Usagef("%q is not a node id", word)
			}
			choice.Nodes = append(choice.Nodes, id)
		}
		nodes := "all nodes"
		if len(words) > 0 {
			nodes = "node " + strings.Join(words, ", ")
		}
		return c.report(c.call(http.MethodPost, "/"+name, choice, &done{}), "%s %s.", did, nodes)
	}
	return c.Command
}

const toHelp = "move to node `N` (default: the next node that runs)"

func moveLeader(env command.Env) *cobra.Command {
	var move leaderMove
	c := newFaultCommand(env, &cobra.Command{
		Use:   "move-leader TOPIC [--partition N] [--to N]",
		Short: "move the leader of a partition to another node",
		Long: "Makes another node the leader of a partition, and waits until all nodes know that.\n" +
			"It needs quire dev --brokers 2 or more. orders-1 stands for orders --partition 1.",
		Example: "  quire dev fault move-leader orders --partition 1",
		Args:    command.Args(1, 1, "a topic"),
	})
	c.Flags().Int32Var(&move.Partition, "partition", 0, "the partition `N`")
	c.Flags().IntVar(&move.Node, "to", 0, toHelp)
	c.RunE = func(_ *cobra.Command, words []string) error {
		move.Topic = words[0]
		var result leaderMove
		err := c.call(http.MethodPost, "/move-leader", move, &result)
		return c.report(err, "Node %d leads %s-%d.", result.Node, result.Topic, result.Partition)
	}
	return c.Command
}

func moveCoordinator(env command.Env) *cobra.Command {
	var move coordinatorMove
	c := newFaultCommand(env, &cobra.Command{
		Use:     "move-coordinator (--group GROUP | --transactional-id ID) [--to N]",
		Short:   "move the coordinator of a group or a transactional id",
		Long:    "Makes another node the coordinator. The groups or transactional ids of the same internal partition move too.",
		Example: "  quire dev fault move-coordinator --group billing",
		Args:    command.NoArgs,
	})
	group := c.Flags().String("group", "", "move the coordinator of this `GROUP`")
	transaction := c.Flags().String("transactional-id", "", "move the coordinator of this transactional `ID`")
	c.Flags().IntVar(&move.Node, "to", 0, toHelp)
	c.RunE = func(_ *cobra.Command, _ []string) error {
		switch {
		case (*group == "") == (*transaction == ""):
			return command.Usagef("expected either --group or --transactional-id")
		case *group != "":
			move.Group = group
		default:
			move.TransactionalID = transaction
		}
		var result moved
		err := c.call(http.MethodPost, "/move-coordinator", move, &result)
		return c.report(err, "Node %d is the coordinator.", result.Node)
	}
	return c.Command
}

func rebalance(env command.Env) *cobra.Command {
	c := newFaultCommand(env, &cobra.Command{
		Use:   "rebalance GROUP",
		Short: "make a consumer group rebalance",
		Long: "Makes the members of a consumer group revoke their partitions, as if another member joined and left.\n" +
			"They can commit while they revoke, and then get partitions again.",
		Example: "  quire dev fault rebalance billing",
		Args:    command.Args(1, 1, "a group"),
	})
	c.RunE = func(_ *cobra.Command, words []string) error {
		return c.report(c.call(http.MethodPost, "/rebalance", groupChoice{words[0]}, &groupChange{}), "Group %s is rebalancing.", words[0])
	}
	return c.Command
}

func expireMember(env command.Env) *cobra.Command {
	c := newFaultCommand(env, &cobra.Command{
		Use:     "expire-member GROUP [--client-id ID]",
		Short:   "remove a member from its group, as the end of its session would",
		Long:    "Removes one member from a consumer or share group. It loses its partitions without a chance to commit, and joins again.",
		Example: "  quire dev fault expire-member billing",
		Args:    command.Args(1, 1, "a group"),
	})
	clientID := c.Flags().String("client-id", "", "remove a member with this client `ID` (default: any member)")
	c.RunE = func(_ *cobra.Command, words []string) error {
		var result groupChange
		err := c.call(http.MethodPost, "/expire-member", memberChoice{words[0], *clientID}, &result)
		return c.report(err, "Removed member %s.", result.RemovedMember)
	}
	return c.Command
}
