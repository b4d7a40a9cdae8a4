package cli

import (
	"github.com/quire-log/quire/internal/cli/acls"
	"github.com/quire-log/quire/internal/cli/backup"
	"github.com/quire-log/quire/internal/cli/classic"
	"github.com/quire-log/quire/internal/cli/console"
	"github.com/quire-log/quire/internal/cli/doctor"
	"github.com/quire-log/quire/internal/cli/erase"
	"github.com/quire-log/quire/internal/cli/explain"
	"github.com/quire-log/quire/internal/cli/groups"
	"github.com/quire-log/quire/internal/cli/kubernetes"
	"github.com/quire-log/quire/internal/cli/migrate"
	"github.com/quire-log/quire/internal/cli/operate"
	"github.com/quire-log/quire/internal/cli/profiles"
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
			{Name: "dev", Summary: "run a temporary node or cluster", Run: serve.Dev},
			{Name: "serve", Summary: "run a node", Run: serve.Run},
			{Name: "init", Summary: "write the files of a cluster, or of a secured node", Run: setup.Init},
			{
				Name: "container", Summary: "run a node in the container image, or convert a compose file",
				Run: serve.Container, Words: []string{"configure", "convert", "health", "kafka-ready", "run"},
			},
			{Name: "kubernetes", Summary: "start, stop and scale the pods of the Helm chart", Subcommands: kubernetes.Subcommands()},
		}},
		{"Work with topics and records", []command.Command{
			{Name: "topic", Summary: "list, create, describe, configure and delete topics", Subcommands: topicCommands()},
			{Name: "produce", Summary: "write lines of standard input to a topic", Run: console.Produce},
			{Name: "consume", Summary: "print the records of a topic", Run: console.Consume},
			{
				Name: "group", Summary: "list, describe and delete groups; show lag and events; reset offsets",
				Subcommands: groups.Subcommands(),
			},
		}},
		{"Connect and control access", []command.Command{
			{
				Name: "profile", Summary: "save a cluster's address and credentials, and switch between clusters",
				Subcommands: profiles.Subcommands(),
			},
			{Name: "user", Summary: "list, create and delete SCRAM users; change passwords", Subcommands: users.Subcommands()},
			{Name: "acl", Summary: "list, add and remove ACLs", Subcommands: acls.Subcommands()},
		}},
		{"Operate and diagnose", []command.Command{
			{
				Name: "cluster", Summary: "show the status; rebalance; decommission a broker; maintenance; change voters",
				Subcommands: clusterCommands(),
			},
			{
				Name: "backup", Summary: "back up to S3 or a directory, and restore with the same offsets",
				Subcommands: backup.Subcommands(),
			},
			{Name: "doctor", Summary: "diagnose limits, disks, clock, ports, addresses and message sizes", Run: doctor.Run},
			{
				Name: "explain", Summary: "explain retention, compaction, leaders and topic configs; list storage events",
				Run: explain.Run, Words: []string{"retention", "compaction", "leader", "config", "events", "acl"},
			},
			{
				Name: "config", Summary: "check a server.properties, or show every setting with its source",
				Run: serve.Config, Words: []string{"check", "show"},
			},
			{Name: "verify", Summary: "check a log directory for corruption", Run: verify.Run},
			{Name: "migrate", Summary: "check whether a Kafka node can switch to Quire", Run: migrate.Run, Words: []string{"check"}},
		}},
		{"Other commands", []command.Command{
			{
				Name: "classic", Summary: "read, write, check and import logs of Kafka 0.7",
				Run: classic.Run, Subcommands: classic.Subcommands(),
			},
			{Name: "link", Summary: "create links named quire, kafka-topics.sh, ... in a directory", Run: link},
			{
				Name: "completion", Summary: "print a completion script for bash, zsh or fish",
				Run: quireCompletion, Words: []string{"bash", "fish", "zsh"},
			},
			{Name: "version", Summary: "print the Quire version and the Kafka version it matches", Run: quireVersion},
			{Name: "help", Summary: "list the commands", Run: help},
			{Name: "erase", Summary: "remove the records of some keys from every copy of a topic", Run: erase.Run},
		}},
		{"Kafka's tools, with the flags of its scripts", kafkatools.Tools(serve.Node)},
	}
}

func topicCommands() []command.Command {
	return []command.Command{
		{Name: "list", Summary: "list topics", Run: topics.List},
		{Name: "create", Summary: "create topics", Run: topics.Create},
		{Name: "describe", Summary: "show a topic's partitions, offsets, sizes and configs", Run: topics.Describe},
		{Name: "config", Summary: "show or change a topic's configs", Run: topics.Config},
		{Name: "delete", Summary: "delete topics", Run: topics.Delete},
		{Name: "add-partitions", Summary: "raise the number of partitions", Run: topics.AddPartitions},
		{Name: "repartition", Summary: "copy a topic to one with another number of partitions, in key order", Run: repartition.Run},
		{Name: "set-replication", Summary: "change the replication factor", Run: operate.SetReplication},
	}
}

func clusterCommands() []command.Command {
	config := command.Command{Name: "config", Summary: "show or change the configs of the whole cluster", Run: topics.ClusterConfig}
	return append(operate.Subcommands(), config)
}

// Commands returns the top level of the command tree, in the order of the help.
func Commands() []command.Command {
	var all []command.Command
	for _, s := range tree() {
		all = append(all, s.commands...)
	}
	return all
}
