package explain

import (
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
)

const about = `Explains why data is retained or deleted: the rule, its value, the value's source, and what happens next.
If a name is both a topic and a partition, it means the topic: write orders:1 for partition 1 of orders.
Any node answers for the whole cluster.`

const example = `  quire explain retention orders-1
  quire explain config orders retention.ms
  quire explain leader orders-1
  quire explain acl User:alice Read Topic:orders`

// An explainer holds the flags that the subcommands share.
type explainer struct {
	env          command.Env
	conn         *connect.Connection
	target       *connect.AdminTarget
	asJSON, wait *bool
	host         *string
	timeout      *time.Duration
}

// Command is `quire explain`. It exits with 0 for a complete answer, and with 1 for an incomplete one or none.
// Its flags are persistent, because released command lines may give them before the subcommand.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "explain",
		Short:   "explain retention, compaction, leaders and topic configs; list storage events",
		Long:    about,
		Example: example,
	}
	c.SetErrPrefix("quire explain:")
	flags := c.PersistentFlags()
	conn := connect.Flags(flags)
	e := &explainer{
		env:     env,
		conn:    conn,
		target:  conn.AdminTarget(),
		asJSON:  flags.Bool("json", false, "print the JSON response"),
		host:    flags.String("host", "127.0.0.1", "the client's `IP` address, for acl"),
		wait:    flags.Bool("wait", false, "for retention: first wait until the leaders have deleted what is due or held"),
		timeout: command.DurationFlag(flags, "timeout", 0, "end the command after this `DURATION` (default 30s, or 10m with --wait)"),
	}
	return command.Group(c, nil,
		e.ofPartitions("retention", "explain what keeps each segment, and when it expires", showReports),
		e.ofPartitions("compaction", "explain whether a log is due for compaction, and how the last one went", showReports),
		e.ofPartitions("leader", "explain who leads a partition, since when and why, and why each replica left the ISR", showLeaders),
		e.config(), e.events(), e.acl(),
	)
}

// ofPartitions declares a subcommand that explains a topic, or one of its partitions.
func (e *explainer) ofPartitions(name, summary string, show showFunc) *cobra.Command {
	return &cobra.Command{
		Use:               name + " TOPIC[-PARTITION]",
		Short:             summary,
		Args:              cobra.MatchAll(command.ArgsOr(cobra.MinimumNArgs(1), name+" needs a topic name"), command.Args(1, 1, "a topic")),
		ValidArgsFunction: command.ByPosition(connect.CompleteTopics),
		RunE: func(c *cobra.Command, args []string) error {
			return e.explain(c, "/explain/"+name, url.Values{}, show, args...)
		},
	}
}

func (e *explainer) config() *cobra.Command {
	return &cobra.Command{
		Use:   "config TOPIC KEY",
		Short: "show the value of a topic config, and its source",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return command.Usagef("config needs a topic name")
			}
			if len(args) == 1 {
				return command.Usagef("expected a config key of %s, such as retention.ms", args[0])
			}
			return command.ArgsOr(cobra.ExactArgs(2), "expected a topic and one config key")(c, args)
		},
		ValidArgsFunction: command.ByPosition(connect.CompleteTopics, command.CompleteWords(connect.TopicConfigKeys)),
		RunE: func(c *cobra.Command, args []string) error {
			return e.explain(c, "/explain/config", url.Values{"topic": {args[0]}, "key": {args[1]}}, showSetting)
		},
	}
}

func (e *explainer) events() *cobra.Command {
	return &cobra.Command{
		Use:               "events [TOPIC[-PARTITION]]",
		Short:             "list recent storage events with their causes",
		Args:              command.ArgsOr(cobra.MaximumNArgs(1), "expected at most one topic"),
		ValidArgsFunction: command.ByPosition(connect.CompleteTopics),
		RunE: func(c *cobra.Command, args []string) error {
			return e.explain(c, "/events", url.Values{}, showEvents, args...)
		},
	}
}

func (e *explainer) acl() *cobra.Command {
	var groups []string
	c := &cobra.Command{
		Use:   "acl PRINCIPAL OPERATION RESOURCE [--host IP] [--member-of NAME]",
		Short: "name the ACL or setting that allows or denies an operation",
		Long:  "Names the ACL or setting that allows or denies an operation. RESOURCE is TYPE:NAME, or Cluster.",
		Args:  command.ArgsOr(cobra.ExactArgs(3), "expected acl PRINCIPAL OPERATION RESOURCE, such as: acl User:alice Read Topic:orders"),
		RunE: func(c *cobra.Command, args []string) error {
			query := url.Values{"principal": {args[0]}, "operation": {args[1]}, "resource": {args[2]}, "host": {*e.host}, "group": groups}
			return e.explain(c, "/explain/acl", query, showACL)
		},
	}
	c.Flags().StringArrayVar(&groups, "member-of", nil, "the `NAME` of a group that the user's token has; may be repeated")
	return c
}
