package cluster

import (
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/argparse"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage/logdir"
)

func MetadataQuorumParser() *argparse.Parser {
	where := &argparse.Group{Exclusive: true, Required: true}
	status, replication := &argparse.Group{Title: "Status"}, &argparse.Group{Title: "Replication"}
	dryRun := &argparse.Argument{Flags: []string{"--dry-run"}, Action: argparse.StoreTrue, Help: "Print the change without making it."}
	return &argparse.Parser{
		Prog:        "kafka-metadata-quorum",
		Description: "Show the controller quorum, or change its voters.",
		Arguments: []*argparse.Argument{
			{Flags: []string{"--bootstrap-server"}, Group: where, Help: toolclient.ServerHelp},
			{Flags: []string{"--bootstrap-controller"}, Group: where, Help: toolclient.ControllerHelp},
			{Flags: []string{"--command-config"},
				Help: toolclient.ConfigHelp + " For add-controller, give the new controller's server.properties."},
		},
		Commands: []*argparse.Parser{
			{Name: "describe", Help: "Show the state of the quorum.", Arguments: []*argparse.Argument{
				{Flags: []string{"--status"}, Action: argparse.StoreTrue, Group: status,
					Help: "Show the leader, high watermark, largest lag, voters and observers."},
				{Flags: []string{"--replication"}, Action: argparse.StoreTrue, Group: replication,
					Help: "Show each node's log end offset, lag and last fetch."},
				{Flags: []string{"--human-readable"}, Action: argparse.StoreTrue, Group: replication,
					Help: "With --replication: show ages instead of timestamps."},
			}},
			{Name: "add-controller", Help: "Make the controller of --command-config a voter.", Arguments: []*argparse.Argument{dryRun}},
			{Name: "remove-controller", Help: "Take a controller out of the voters.", Arguments: []*argparse.Argument{
				{Flags: []string{"--controller-id", "-i"}, Type: "Integer", Required: true, Help: "The controller's node id."},
				{Flags: []string{"--controller-directory-id", "-d"}, Required: true,
					Help: "Its directory id, as describe --status shows it."},
				dryRun,
				{Flags: []string{"--unregister"}, Action: argparse.StoreTrue, Help: "Then remove its registration too."},
			}},
		},
	}
}

// MetadataQuorum is kafka-metadata-quorum.
func MetadataQuorum(env command.Env, args []string) int {
	ctx := context.Background()
	values, err := MetadataQuorumParser().Parse(args)
	if err != nil {
		return argparse.PrintError(env, err, 0)
	}
	return jopt.ExitTerse(env, metadataQuorum(ctx, env, values))
}

func metadataQuorum(ctx context.Context, env command.Env, values *argparse.Values) error {
	props := client.Properties{}
	if path := values.Text("command-config"); path != "" {
		if _, err := os.Stat(path); err != nil {
			return jopt.Terse("Properties file %s does not exist.", path)
		}
		var err error
		if props, err = toolclient.LoadProperties(path); err != nil {
			return err
		}
	}
	// Usage errors come before any request.
	status, replication, human := values.Has("status"), values.Has("replication"), values.Has("human-readable")
	if values.Command == "describe" {
		switch {
		case status && replication:
			return jopt.Terse("Only one of --status or --replication should be specified with describe sub-command")
		case status && human:
			return jopt.Terse("The option --human-readable is only supported along with --replication")
		case !status && !replication:
			return jopt.Terse("One of --status or --replication must be specified with describe sub-command")
		}
	}
	server := client.Properties{}
	for k, v := range props {
		server[k] = v
	}
	admin, err := client.NewAdminFor(toolclient.AdminLog(env), props, values.Text("bootstrap-server"), values.Text("bootstrap-controller"))
	if err != nil {
		return err
	}
	defer admin.Close()
	switch values.Command {
	case "add-controller":
		if values.Text("command-config") == "" {
			return jopt.Terse("You must supply the configuration file of the controller you are adding when using add-controller.")
		}
		return addController(ctx, admin, env, server, values.Has("dry-run"))
	case "remove-controller":
		return removeController(ctx, admin, env, values)
	}
	if replication {
		return quorumReplication(ctx, admin, env, human)
	}
	return quorumStatus(ctx, admin, env)
}

func quorumStatus(ctx context.Context, a *client.Admin, env command.Env) error {
	endpoints := client.BrokerEndpoints
	if a.UsesControllers() {
		endpoints = client.ControllerEndpoints
	}
	cluster, err := a.DescribeCluster(ctx, endpoints, false)
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	q, err := a.DescribeQuorum(ctx)
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	// Find the voter with the largest lag. The leader has none.
	last := q.Leader
	for _, v := range q.CurrentVoters {
		if v.LogEndOffset < last.LogEndOffset {
			last = v
		}
	}
	lagMs := int64(-1)
	switch {
	case last.ReplicaID == q.LeaderID:
		lagMs = 0
	case q.Leader.LastCaughtUpTimestamp >= 0 && last.LastCaughtUpTimestamp >= 0:
		lagMs = q.Leader.LastCaughtUpTimestamp - last.LastCaughtUpTimestamp
	}
	fmt.Fprintf(env.Stdout, "ClusterId:              %s\n", cluster.ClusterID)
	fmt.Fprintf(env.Stdout, "LeaderId:               %d\n", q.LeaderID)
	fmt.Fprintf(env.Stdout, "LeaderEpoch:            %d\n", q.LeaderEpoch)
	fmt.Fprintf(env.Stdout, "HighWatermark:          %d\n", q.HighWatermark)
	fmt.Fprintf(env.Stdout, "MaxFollowerLag:         %d\n", q.Leader.LogEndOffset-last.LogEndOffset)
	fmt.Fprintf(env.Stdout, "MaxFollowerLagTimeMs:   %d\n", lagMs)
	fmt.Fprintf(env.Stdout, "CurrentVoters:          %s\n", listNodes(q, q.CurrentVoters, true))
	fmt.Fprintf(env.Stdout, "CurrentObservers:       %s\n", listNodes(q, q.Observers, false))
	return nil
}

// listNodes formats nodes as JSON, with their addresses if those are wanted and known.
func listNodes(q *client.Quorum, replicas []kmsg.DescribeQuorumResponseTopicPartitionReplicaState, addresses bool) string {
	parts := make([]string, len(replicas))
	for i, r := range replicas {
		text := fmt.Sprintf(`{"id": %d`, r.ReplicaID)
		if r.ReplicaDirectoryID != [16]byte{} {
			text += fmt.Sprintf(`, "directoryId": "%s"`, kmeta.UUID(r.ReplicaDirectoryID))
		}
		var endpoints []string
		for _, n := range q.Nodes {
			if n.NodeID != r.ReplicaID || !addresses {
				continue
			}
			for _, l := range n.Listeners {
				endpoints = append(endpoints, fmt.Sprintf(`"%s://%s:%d"`, l.Name, l.Host, l.Port))
			}
		}
		if endpoints != nil {
			text += `, "endpoints": [` + strings.Join(endpoints, ", ") + "]"
		}
		parts[i] = text + "}"
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

func quorumReplication(ctx context.Context, a *client.Admin, env command.Env, human bool) error {
	q, err := a.DescribeQuorum(ctx)
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	now := time.Now().UnixMilli()
	when := func(stamp int64, what string) (string, error) {
		switch {
		case !human || stamp == -1:
			return strconv.FormatInt(stamp, 10), nil
		case stamp < 0 || stamp > now:
			return "", jopt.Terse("Error while computing relative time, possible drift in system clock.\nCurrent timestamp is %d, %s timestamp is %d", now, what, stamp)
		}
		return fmt.Sprintf("%d ms ago", now-stamp), nil
	}
	var rows [][]string
	add := func(replicas []kmsg.DescribeQuorumResponseTopicPartitionReplicaState, status string, wanted func(id int32) bool) error {
		for _, r := range replicas {
			if !wanted(r.ReplicaID) {
				continue
			}
			fetched, err := when(r.LastFetchTimestamp, "last fetch")
			if err != nil {
				return err
			}
			caughtUp, err := when(r.LastCaughtUpTimestamp, "last caught up")
			if err != nil {
				return err
			}
			rows = append(rows, []string{strconv.Itoa(int(r.ReplicaID)), kmeta.UUID(r.ReplicaDirectoryID).String(), strconv.FormatInt(r.LogEndOffset, 10),
				strconv.FormatInt(q.Leader.LogEndOffset-r.LogEndOffset, 10), fetched, caughtUp, status})
		}
		return nil
	}
	err = add(q.CurrentVoters, "Leader", func(id int32) bool { return id == q.LeaderID })
	if err == nil {
		err = add(q.CurrentVoters, "Follower", func(id int32) bool { return id != q.LeaderID })
	}
	if err == nil {
		err = add(q.Observers, "Observer", func(int32) bool { return true })
	}
	if err != nil {
		return err
	}
	command.PrintTable(env.Stdout, []string{"NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp", "LastCaughtUpTimestamp", "Status"}, rows)
	return nil
}

// javaUUID parses an id as Java does. complaint is Java's error message, or empty.
func javaUUID(text string) (id kmeta.UUID, complaint string) {
	if len(text) > 24 {
		return kmeta.UUID{}, fmt.Sprintf("Input string with prefix `%s` is too long to be decoded as a base64 UUID", text[:24])
	}
	bytes, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(text, "="))
	switch {
	case len(text) == 1:
		return kmeta.UUID{}, "Input byte[] should at least have 2 bytes for base64 bytes"
	case err != nil && len(text)%4 == 1:
		return kmeta.UUID{}, "Last unit does not have enough valid bits"
	case err != nil:
		bad := strings.IndexFunc(text, func(c rune) bool {
			return !strings.ContainsRune("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_=", c)
		})
		return kmeta.UUID{}, fmt.Sprintf("Illegal base64 character %x", text[max(bad, 0)])
	case len(bytes) != 16:
		return kmeta.UUID{}, fmt.Sprintf("Input string `%s` decoded as %d bytes, which is not equal to the expected 16 bytes of a base64-encoded UUID", text, len(bytes))
	}
	return kmeta.UUID(bytes), ""
}

func removeController(ctx context.Context, a *client.Admin, env command.Env, values *argparse.Values) error {
	id, _ := values.Number("controller-id")
	if id < 0 {
		return jopt.Terse("Invalid negative --controller-id: %d", id)
	}
	directory, complaint := javaUUID(values.Text("controller-directory-id"))
	if complaint != "" {
		return jopt.Terse("Failed to parse --controller-directory-id: %s", complaint)
	}
	if values.Has("dry-run") {
		fmt.Fprintf(env.Stdout, "DRY RUN of removing KRaft controller %d with directory id %s\n", id, directory)
		if values.Has("unregister") {
			fmt.Fprintf(env.Stdout, "DRY RUN of unregistering KRaft controller %d\n", id)
		}
		return nil
	}
	failed := func(what string, e *javacompat.Exception) error {
		return jopt.Terse("Failed to %s %d: %s. To unregister the controller from the cluster, run `kafka-cluster.sh unregister-controller --id %[2]d`.", what, id, e.Text())
	}
	if err := a.RemoveVoter(ctx, int32(id), directory); err != nil {
		if e := javacompat.AsException(err); values.Has("unregister") && (e.Class == unsupportedVersion || e.Class == javacompat.KafkaErrors+"VoterNotFoundException") {
			return failed("remove KRaft voter", e)
		}
		return javacompat.ExecutionException(err)
	}
	fmt.Fprintf(env.Stdout, "Removed KRaft controller %d with directory id %s\n", id, directory)
	if values.Has("unregister") {
		if e := unregisterController(ctx, a, env, int32(id)); e != nil {
			return failed("unregister controller", e)
		}
		fmt.Fprintf(env.Stdout, "Unregistered KRaft controller %d\n", id)
	}
	return nil
}

// addController makes the node that a server.properties describes a voter.
func addController(ctx context.Context, a *client.Admin, env command.Env, server client.Properties, dryRun bool) error {
	const valid = " Is this a valid controller configuration file?"
	text, ok := server["node.id"]
	if !ok {
		return jopt.Terse("node.id not found in configuration file." + valid)
	}
	id, err := javacompat.ParseInt(text, 32)
	if err != nil {
		return err
	}
	switch {
	case id < 0:
		return jopt.Terse("node.id was negative in configuration file." + valid)
	case !slices.Contains(command.SplitList(server["process.roles"]), "controller"):
		return jopt.Terse("process.roles did not contain 'controller' in configuration file." + valid)
	}
	dir := server["metadata.log.dir"]
	if dirs := command.SplitList(server["log.dirs"]); dir == "" && len(dirs) > 0 {
		dir = dirs[0]
	}
	if dir == "" {
		return jopt.Terse("Neither metadata.log.dir nor log.dirs were found." + valid)
	}
	meta, formatted, err := logdir.Formatted(vfs.OS(), dir)
	switch {
	case err != nil || !formatted:
		return jopt.Terse("Unable to read meta.properties from %s", dir)
	case meta.DirectoryID == (kmeta.UUID{}):
		return jopt.Terse("No directory id found in %s", dir)
	}
	listeners, err := controllerListeners(server)
	if err != nil {
		return err
	}
	var endpoints []string
	for _, l := range listeners {
		endpoints = append(endpoints, fmt.Sprintf("%s://%s:%d", l.Name, l.Host, l.Port))
	}
	done := "DRY RUN of adding"
	if !dryRun {
		done = "Added"
		if err := a.AddVoter(ctx, int32(id), meta.DirectoryID, listeners); err != nil {
			return javacompat.ExecutionException(err)
		}
	}
	fmt.Fprintf(env.Stdout, "%s controller %d with directory id %s and endpoints: %s\n", done, id, meta.DirectoryID, strings.Join(endpoints, ", "))
	return nil
}

// controllerListeners are the addresses of the controller listeners that a server.properties names.
func controllerListeners(server client.Properties) ([]kmsg.AddRaftVoterRequestListener, error) {
	names := command.SplitList(server["controller.listener.names"])
	if len(names) == 0 {
		return nil, jopt.Terse("controller.listener.names was not found. Is this a valid controller configuration file?")
	}
	found := map[string]kmsg.AddRaftVoterRequestListener{}
	for _, key := range []string{"listeners", "advertised.listeners"} {
		for _, text := range command.SplitList(server[key]) {
			name, address, _ := strings.Cut(text, "://")
			colon := strings.LastIndexByte(address, ':')
			port, err := strconv.ParseUint(address[colon+1:], 10, 16)
			if colon < 0 || err != nil {
				continue
			}
			l := kmsg.NewAddRaftVoterRequestListener()
			l.Name, l.Host, l.Port = name, strings.Trim(address[:colon], "[]"), uint16(port)
			if l.Host == "" {
				l.Host = "localhost"
			}
			found[name] = l
		}
	}
	var listeners []kmsg.AddRaftVoterRequestListener
	for _, name := range names {
		l, ok := found[name]
		if !ok {
			return nil, jopt.Terse("Cannot find information about controller listener name: %s", name)
		}
		listeners = append(listeners, l)
	}
	return listeners, nil
}
