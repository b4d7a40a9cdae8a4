package cli

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/cli/acls"
	"github.com/quire-log/quire/internal/cli/apply"
	"github.com/quire-log/quire/internal/cli/backup"
	"github.com/quire-log/quire/internal/cli/clients"
	"github.com/quire-log/quire/internal/cli/cluster"
	"github.com/quire-log/quire/internal/cli/dev"
	"github.com/quire-log/quire/internal/cli/doctor"
	"github.com/quire-log/quire/internal/cli/erase"
	"github.com/quire-log/quire/internal/cli/explain"
	"github.com/quire-log/quire/internal/cli/groups"
	"github.com/quire-log/quire/internal/cli/kafka07"
	"github.com/quire-log/quire/internal/cli/kubernetes"
	"github.com/quire-log/quire/internal/cli/migrate"
	"github.com/quire-log/quire/internal/cli/mirror"
	"github.com/quire-log/quire/internal/cli/profiles"
	"github.com/quire-log/quire/internal/cli/quotas"
	"github.com/quire-log/quire/internal/cli/records"
	"github.com/quire-log/quire/internal/cli/repair"
	"github.com/quire-log/quire/internal/cli/repartition"
	"github.com/quire-log/quire/internal/cli/schemas"
	"github.com/quire-log/quire/internal/cli/serve"
	"github.com/quire-log/quire/internal/cli/setup"
	"github.com/quire-log/quire/internal/cli/table"
	"github.com/quire-log/quire/internal/cli/topics"
	"github.com/quire-log/quire/internal/cli/users"
	"github.com/quire-log/quire/internal/cli/verify"
	"github.com/quire-log/quire/internal/command"
)

const about = `Quire is a Kafka broker and Kafka's command-line tools in one program.

Quire's own commands find the cluster by --bootstrap-server, then QUIRE_BOOTSTRAP_SERVER, then the profile in use, and otherwise
at localhost:9092.`

// A section is a part of the help's list of commands.
type section struct {
	title    string
	commands []declaration
}

// A declaration builds one command of the root, with its flags and subcommands.
type declaration struct {
	name  string
	build func(command.Env) *cobra.Command
}

const otherSection, toolSection = "Other commands", "Kafka's tools, with the flags of its scripts"

func sections() []section {
	return []section{
		{"Run a node", []declaration{
			{"dev", dev.Command}, {"serve", serve.Command}, {"init", setup.Init},
			{"container", serve.ContainerCommand}, {"kubernetes", kubernetes.Command},
		}},
		{"Work with topics and records", []declaration{
			{"topic", topicCommand}, {"produce", records.Produce}, {"consume", records.Consume}, {"copy", records.Copy},
			{"group", groupCommand}, {"schema", schemas.Command}, {"erase", erase.Command}, {"table", table.Command},
		}},
		{"Connect and control access", []declaration{
			{"profile", profiles.Command}, {"user", users.Command}, {"acl", acls.Command}, {"quota", quotas.Command},
		}},
		{"Keep topics and rights in files", []declaration{{"export", apply.Export}, {"apply", apply.Command}}},
		{"Operate and diagnose", []declaration{
			{"cluster", clusterCommand}, {"client", clients.Command}, {"backup", backup.Command}, {"mirror", mirrorCommand},
			{"doctor", doctor.Command}, {"explain", explain.Command}, {"config", serve.ConfigCommand},
			{"repair", repair.Command}, {"verify", verify.Command}, {"migrate", migrate.Command},
		}},
		{otherSection, []declaration{
			{"classic", kafka07.Command}, {"link", link}, {"completion", completion}, {"version", quireVersion},
		}},
	}
}

// Root declares every command. The help, the completion and the reference page come from this tree.
func Root(env command.Env) *cobra.Command {
	root := emptyRoot()
	add := func(title string, c *cobra.Command) {
		if c.GroupID = title; !root.ContainsGroup(title) {
			root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		}
		root.AddCommand(c)
	}
	for _, s := range sections() {
		for _, d := range s.commands {
			add(s.title, d.build(env))
		}
	}
	for _, tool := range toolCommands(env) {
		add(toolSection, tool)
	}
	root.SetHelpCommandGroupID(otherSection)
	return root
}

// rootFor is Root, but leaves out all other commands if a section declares name. Building them all would slow each start.
func rootFor(env command.Env, name string) *cobra.Command {
	for _, s := range sections() {
		for _, d := range s.commands {
			if d.name == name {
				root := emptyRoot()
				root.AddCommand(d.build(env))
				return root
			}
		}
	}
	return Root(env)
}

func emptyRoot() *cobra.Command {
	root := command.Group(&cobra.Command{Use: "quire", Long: about}, nil)
	root.RunE = noSuchCommand
	return root
}

func topicCommand(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "topic", Short: "list, create, describe, configure, trim and delete topics"}
	elsewhere := map[string]string{
		"consume": "quire consume", "produce": "quire produce", "alter-config": "quire topic config",
		"alter": "quire topic config", "describe-storage": "quire topic describe", "ls": "quire topic list",
		"trim-prefix": "quire topic trim", "delete-records": "quire topic trim", "truncate": "quire topic trim",
		"purge": "quire topic trim", "rm": "quire topic delete",
	}
	return command.Group(c, elsewhere,
		topics.List(env), topics.Create(env), topics.Describe(env), topics.Config(env), topics.Delete(env), records.Trim(env),
		topics.AddPartitions(env), repartition.Command(env), cluster.SetReplication(env))
}

func groupCommand(env command.Env) *cobra.Command {
	c := groups.Command(env)
	c.AddCommand(topics.GroupConfig(env, groups.Names))
	return c
}

func clusterCommand(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "cluster", Short: "show the status; rebalance; decommission a broker; maintenance; change voters"}
	elsewhere := map[string]string{
		"health": "quire cluster status", "info": "quire cluster status", "metadata": "quire cluster status",
		"logdirs": "quire kafka-log-dirs", "txn": "quire kafka-transactions", "quotas": "quire quota",
	}
	return command.Group(c, elsewhere, append(cluster.Subcommands(env), topics.ClusterConfig(env))...)
}

func mirrorCommand(env command.Env) *cobra.Command { return mirror.Command(env, records.MarshalJSON) }

// triedCommands maps words that people try as commands to the commands that do that work.
var triedCommands = map[string]string{
	"status": "quire cluster status", "health": "quire cluster status", "rebalance": "quire cluster rebalance", "lag": "quire group lag",
	"topics": "quire topic or kafka-topics", "groups": "quire group or kafka-groups", "acls": "quire acl or kafka-acls",
	"clients": "quire client list", "connections": "quire client list",
	"plan": "quire apply --dry-run", "diff": "quire apply --check",
	"start": "quire serve", "login": "quire profile save", "security": "quire acl or quire user",
	"registry": "quire schema", "schema-registry": "quire schema", "subjects": "quire schema list",
	"tables": "quire table", "iceberg": "quire table", "parquet": "quire table",
}

const seeHelp = "quire help lists the commands.\n"

// noSuchCommand refuses an unknown command. Unlike a smaller group, the root does not list its commands: they fill a screen.
func noSuchCommand(root *cobra.Command, _ []string) error {
	name := root.Flags().Arg(0)
	root.PrintErrf("quire: no command %q\n", name)
	if meant := cmp.Or(triedCommands[name], command.Suggestion(root, name)); meant != "" {
		root.PrintErrf("Did you mean %s?\n", meant)
	}
	root.PrintErr(seeHelp)
	return command.Exit(command.ExitUsage)
}
