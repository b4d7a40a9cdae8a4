package cli

import (
	"github.com/quire-log/quire/internal/cli/acls"
	"github.com/quire-log/quire/internal/cli/backup"
	"github.com/quire-log/quire/internal/cli/cluster"
	"github.com/quire-log/quire/internal/cli/dev"
	"github.com/quire-log/quire/internal/cli/doctor"
	"github.com/quire-log/quire/internal/cli/erase"
	"github.com/quire-log/quire/internal/cli/explain"
	"github.com/quire-log/quire/internal/cli/groups"
	"github.com/quire-log/quire/internal/cli/kafka07"
	"github.com/quire-log/quire/internal/cli/kubernetes"
	"github.com/quire-log/quire/internal/cli/migrate"
	"github.com/quire-log/quire/internal/cli/profiles"
	"github.com/quire-log/quire/internal/cli/quotas"
	"github.com/quire-log/quire/internal/cli/records"
	"github.com/quire-log/quire/internal/cli/repair"
	"github.com/quire-log/quire/internal/cli/repartition"
	"github.com/quire-log/quire/internal/cli/serve"
	"github.com/quire-log/quire/internal/cli/setup"
	"github.com/quire-log/quire/internal/cli/topics"
	"github.com/quire-log/quire/internal/cli/users"
	"github.com/quire-log/quire/internal/cli/verify"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools"
)

// A section is a part of the command tree that has its own title in the help.
type section struct {
	title    string
	commands []command.Command
}

// tree declares every command. Main, help, link, completion and the reference page read it.
func tree() []section {
	return []section{
		{"Run a node", []command.Command{
			{Name: "dev", Summary: "run a temporary node or cluster, and inject faults", Run: dev.Run, Subcommands: dev.Subcommands()},
			{Name: "serve", Summary: "run a node", Run: serve.Run, Args: command.One(command.File)},
			{
				Name: "init", Summary: "write the files of a cluster, or of a secured node",
				Run: setup.Init, Args: command.One(command.Directory),
			},
			{
				Name: "container", Summary: "run a node in the container image, or convert a compose file",
				Run: serve.Container, Words: []string{"configure", "convert", "health", "kafka-ready", "run"},
				Args: command.One(command.File),
			},
			{Name: "kubernetes", Summary: "start, stop and scale the pods of the Helm chart", Subcommands: kubernetes.Subcommands()},
		}},
		{"Work with topics and records", []command.Command{
			{
				Name: "topic", Summary: "list, create, describe, configure, trim and delete topics", Subcommands: topicCommands(),
				Elsewhere: map[string]string{
					"consume": "quire consume", "produce": "quire produce", "alter-config": "quire topic config",
					"alter": "quire topic config", "describe-storage": "quire topic describe", "ls": "quire topic list",
					"trim-prefix": "quire topic trim", "delete-records": "quire topic trim", "truncate": "quire topic trim",
					"purge": "quire topic trim", "rm": "quire topic delete",
				},
			},
			{Name: "produce", Summary: "write lines of standard input to a topic", Run: records.Produce, Args: oneTopic},
			{Name: "consume", Summary: "print the records of a topic", Run: records.Consume, Args: oneTopic},
			{
				Name: "group", Summary: "list, describe and delete groups; show lag and events; reset offsets",
				Subcommands: groups.Subcommands(),
				Elsewhere: map[string]string{
					"seek": "quire group reset", "reset-offsets": "quire group reset", "ls": "quire group list",
					"offset-delete": "quire kafka-consumer-groups --delete-offsets",
				},
			},
			{
				Name: "erase", Summary: "remove the records of some keys from every copy of a topic",
				Run: erase.Run, Words: []string{"forget", "status", "strays"},
			},
		}},
		{"Connect and control access", []command.Command{
			{
				Name: "profile", Summary: "save a cluster's address and credentials, and switch between clusters",
				Subcommands: profiles.Subcommands(),
				Elsewhere: map[string]string{
					"create": "quire profile save", "print": "quire profile show", "current": "quire profile show",
				},
			},
			{
				Name: "user", Summary: "list, create and delete SCRAM users; change passwords", Subcommands: users.Subcommands(),
				Elsewhere: map[string]string{"update": "quire user password", "add": "quire user create"},
			},
			{
				Name: "acl", Summary: "list, add and remove ACLs", Subcommands: acls.Subcommands(),
				Elsewhere: map[string]string{"create": "quire acl add", "delete": "quire acl remove", "user": "quire user"},
			},
			{
				Name: "quota", Summary: "list, set and delete quotas", Subcommands: quotas.Subcommands(),
				Elsewhere: map[string]string{"describe": "quire quota list", "alter": "quire quota set", "add": "quire quota set"},
			},
		}},
		{"Operate and diagnose", []command.Command{
			{
				Name: "cluster", Summary: "show the status; rebalance; decommission a broker; maintenance; change voters",
				Subcommands: clusterCommands(),
				Elsewhere: map[string]string{
					"health": "quire cluster status", "info": "quire cluster status", "metadata": "quire cluster status",
					"logdirs": "quire kafka-log-dirs", "txn": "quire kafka-transactions", "quotas": "quire quota",
				},
			},
			{
				Name: "backup", Summary: "back up to S3 or a directory, and restore with the same offsets",
				Subcommands: backup.Subcommands(),
			},
			{
				Name: "doctor", Summary: "diagnose limits, disks, clock, ports, addresses and message sizes",
				Run: doctor.Run, Args: command.One(command.File),
			},
			{
				Name: "explain", Summary: "explain retention, compaction, leaders and topic configs; list storage events",
				Run: explain.Run, Words: []string{"retention", "compaction", "leader", "config", "events", "acl"},
				Args: []command.Value{{Kind: command.Topic}, {Words: topics.ConfigKeys()}},
			},
			{
				Name: "config", Summary: "check a server.properties, or show every setting with its source",
				Run: serve.Config, Words: []string{"check", "show"}, Args: command.One(command.File),
			},
			{
				Name: "repair", Summary: "rewrite a damaged meta.properties or partition.metadata, or cut a damaged metadata log",
				Run: repair.Run, Args: command.Several(command.Directory),
			},
			{Name: "verify", Summary: "check a log directory for corruption", Run: verify.Run, Args: command.Several(command.Directory)},
			{
				Name: "migrate", Summary: "check whether a Kafka node can switch to Quire",
				Run: migrate.Run, Words: []string{"check"}, Args: command.One(command.File),
			},
		}},
		{"Other commands", []command.Command{
			{
				Name: "classic", Summary: "read, write, check and import logs of Kafka 0.7",
				Run: kafka07.Run, Subcommands: kafka07.Subcommands(),
			},
			{
				Name: "link", Summary: "create links named quire, kafka-topics.sh, ... in a directory",
				Run: link, Args: command.One(command.Directory),
			},
			{
				Name: "completion", Summary: "print a completion script for bash, zsh or fish",
				Run: quireCompletion, Words: []string{"bash", "fish", "zsh"},
			},
			{Name: "version", Summary: "print the Quire version and the Kafka version it matches", Run: quireVersion},
			{Name: "help", Summary: "list the commands", Run: help},
		}},
		{"Kafka's tools, with the flags of its scripts", kafkatools.Tools(serve.Node)},
	}
}

var oneTopic = command.One(command.Topic)

func topicCommands() []command.Command {
	return []command.Command{
		{Name: "list", Summary: "list topics", Run: topics.List},
		{Name: "create", Summary: "create topics", Run: topics.Create},
		{Name: "describe", Summary: "show a topic's partitions, offsets, sizes and configs", Run: topics.Describe, Args: oneTopic},
		{
			Name: "config", Summary: "show or change a topic's configs",
			Run: topics.Config, Args: []command.Value{{Kind: command.Topic}, {Words: topics.ConfigKeys(), Repeated: true}},
		},
		{Name: "delete", Summary: "delete topics", Run: topics.Delete, Args: command.Several(command.Topic)},
		{Name: "trim", Summary: "delete the records before an offset or a time", Run: records.Trim, Args: oneTopic},
		{Name: "add-partitions", Summary: "raise the number of partitions", Run: topics.AddPartitions, Args: oneTopic},
		{
			Name: "repartition", Summary: "copy a topic to one with another number of partitions, in key order",
			Run: repartition.Run, Args: command.One(command.Topic, command.Topic),
		},
		{Name: "set-replication", Summary: "change the replication factor", Run: cluster.SetReplication, Args: oneTopic},
	}
}

func clusterCommands() []command.Command {
	config := command.Command{
		Name: "config", Summary: "show or change the configs of the whole cluster",
		Run: topics.ClusterConfig, Args: []command.Value{{Words: topics.ClusterConfigKeys(), Repeated: true}},
	}
	return append(cluster.Subcommands(), config)
}

// Commands returns the top level of the command tree, in the order of the help.
func Commands() []command.Command {
	var all []command.Command
	for _, s := range tree() {
		all = append(all, s.commands...)
	}
	return all
}
