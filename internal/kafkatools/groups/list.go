package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var groupsPurpose = jopt.Purpose{
	Help: "List the groups of a cluster, whatever their type.",
}

func groupsParser() *jopt.Parser {
	return jopt.New(
		jopt.Option{Name: "bootstrap-server", Arg: jopt.RequiredArg, ArgName: "host:port", Required: true,
			Help: toolclient.ServerHelp},
		toolclient.AdminConfigOption(),
		jopt.Option{Name: "list", Help: "Print each group with its type and protocol. Required."},
		jopt.Option{Name: "group-type", Arg: jopt.RequiredArg, ArgName: "type",
			Help: "List only this type: classic, consumer, share or streams."},
		jopt.Option{Name: "protocol", Arg: jopt.RequiredArg, ArgName: "protocol",
			Help: "List only groups with this protocol type, such as connect."},
		jopt.Option{Name: "consumer", Help: "List only groups of consumers, on either group protocol."},
		jopt.Option{Name: "share", Help: "List only share groups."},
		jopt.Option{Name: "streams", Help: "List only streams groups."},
	)
}

// List is kafka-groups.
func List(env command.Env, args []string) int {
	ctx := context.Background()
	set, err := parseGroups(env, args)
	if err == nil {
		err = listGroupsOf(ctx, env, set)
	}
	if err == nil {
		return 0
	}
	if code, ended := jopt.ExitOnUsage(env, err); ended {
		return code
	}
	if refused, ok := errors.AsType[*groupsRefusal](err); ok {
		e := javacompat.AsException(refused.err)
		fmt.Fprintf(env.Stdout, "Error while executing groups command : %s\n", e.Text())
		javacompat.LogLine(env.Stderr, "ERROR", e.Trace()+"\n", "org.apache.kafka.tools.GroupsCommand", nil)
		return 1
	}
	return jopt.PrintException(env, err)
}

// A groupsRefusal is an error that a broker returned.
type groupsRefusal struct{ err error }

func (e *groupsRefusal) Error() string { return e.err.Error() }

func parseGroups(env command.Env, args []string) (*jopt.OptionSet, error) {
	parser := groupsParser()
	set, err := parser.ParseCommandOrUsage(env, args, groupsPurpose)
	if err != nil {
		return nil, err
	}
	if !set.Has("list") {
		return nil, parser.Usage("Command must include exactly one action: --list.")
	}
	for _, row := range [][]string{
		{"consumer", "group-type", "protocol", "share", "streams"},
		{"share", "consumer", "group-type", "protocol", "streams"},
		{"streams", "consumer", "group-type", "protocol", "share"},
	} {
		if err := set.Conflict(row[0], row[1:]...); err != nil {
			return nil, err
		}
	}
	typ, ok, err := set.Text("group-type")
	if err != nil {
		return nil, err
	}
	if ok && !slices.ContainsFunc(client.GroupTypes, func(t string) bool { return strings.EqualFold(t, typ) }) {
		return nil, javacompat.Throw(javacompat.IllegalArgument, "--group-type must be a valid group type.")
	}
	return set, nil
}

func listGroupsOf(ctx context.Context, env command.Env, set *jopt.OptionSet) error {
	typ, _, err := set.Text("group-type")
	if err != nil {
		return err
	}
	protocol, byProtocol, err := set.Text("protocol")
	if err != nil {
		return err
	}
	admin, err := toolclient.AdminFromFlags(env, set, "adminclient-1")
	if err != nil {
		return err
	}
	defer admin.Close()
	groups, err := requestGroups(ctx, admin, kmsg.NewPtrListGroupsRequest())
	if err != nil {
		return &groupsRefusal{err}
	}
	var shown []kmsg.ListGroupsResponseGroup
	width := 20
	for _, g := range groups {
		is := func(typ string) bool { return strings.EqualFold(g.GroupType, typ) }
		switch {
		case set.Has("consumer") && !is("Consumer") && !(is("Classic") && (g.ProtocolType == "consumer" || g.ProtocolType == "")),
			set.Has("share") && !is("Share"), set.Has("streams") && !is("Streams"),
			typ != "" && !is(typ), byProtocol && g.ProtocolType != protocol:
			continue
		}
		shown = append(shown, g)
		width = max(width, len(g.Group))
	}
	fmt.Fprintf(env.Stdout, "%-*s %-20s %-20s\n", width, "GROUP", "TYPE", "PROTOCOL")
	for _, g := range shown {
		// Kafka prints the trailing space too.
		fmt.Fprintf(env.Stdout, "%-*s %-20s %-20s \n", width, g.Group, g.GroupType, g.ProtocolType)
	}
	return nil
}
