package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/storage/logdir"
)

const about = `Tells whether the Kafka node of this server.properties can switch to Quire, what blocks it, and what will differ.
It reads the node's metadata log and asks its controllers for their cluster id. It writes nothing, and Kafka may be running.
Run it as Kafka's user, in Kafka's working directory, with Kafka's KAFKA_OPTS. quire verify checks the partitions' files.
A journal that a stopped Quire has left in a log directory blocks the switch, in either direction.
Exit code: 0 the node can switch, 1 it cannot, 2 usage error.`

// Command is `quire migrate`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "migrate", Short: "check whether a Kafka node can switch to Quire"}
	c.SetErrPrefix("quire migrate:")
	overrides := c.PersistentFlags().StringArray("override", nil, serverconfig.OverrideHelp)
	check := &cobra.Command{
		Use:               "check FILE [--override key=value]...",
		Short:             "say what blocks the switch of a node, and what will differ",
		Long:              about,
		Example:           "  quire migrate check /etc/kafka/server.properties",
		Args:              command.ArgsOr(command.NotEmpty(1), "expected check and one file"),
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
	}
	check.RunE = func(_ *cobra.Command, words []string) error {
		file, err := serverconfig.Read(words[0])
		if err != nil {
			return err
		}
		if err := file.Override(*overrides); err != nil {
			return command.Usagef("%v", err)
		}
		var r report
		r.check(context.Background(), file)
		if len(*overrides) > 0 {
			r.next += " (with the same --override flags)"
		}
		r.print(env.Stdout)
		if len(r.blockers) > 0 {
			return command.Exit(command.ExitFailure)
		}
		return nil
	}
	return command.Group(c, nil, check)
}

type report struct {
	node                           string
	blockers, differences, ignored []string
	next                           string // what to do if nothing blocks
}

func (r *report) block(format string, args ...any) {
	if line := fmt.Sprintf(format, args...); !slices.Contains(r.blockers, line) {
		r.blockers = append(r.blockers, line)
	}
}

func (r *report) differ(format string, args ...any) {
	r.differences = append(r.differences, fmt.Sprintf(format, args...))
}

func (r *report) print(w io.Writer) {
	if r.node != "" {
		fmt.Fprintf(w, "%s\n\n", r.node)
	}
	section := func(title string, lines []string) {
		if len(lines) > 0 {
			fmt.Fprintf(w, "%s:\n  %s\n\n", title, strings.Join(lines, "\n  "))
		}
	}
	section("Blocks the switch", r.blockers)
	section("Will differ", r.differences)
	section("Settings without effect", r.ignored)
	if len(r.blockers) > 0 {
		fmt.Fprintf(w, "This node cannot switch: %s.\n", command.Count(int64(len(r.blockers)), "blocker"))
		return
	}
	fmt.Fprintln(w, "This node can switch. "+r.next)
}

func (r *report) check(ctx context.Context, file *serverconfig.File) {
	if len(file.Values) == 0 {
		r.block("%s has no settings: name the file that Kafka runs with", file.Name)
		return
	}
	value := func(key string) string { return strings.ToLower(strings.TrimSpace(file.Values[key])) }
	if value("zookeeper.connect") != "" && (value("process.roles") == "" || value("zookeeper.metadata.migration.enable") == "true") {
		r.block("%s: the node uses ZooKeeper: finish the migration to KRaft with Kafka 3.9 first", file.Position("zookeeper.connect"))
		return
	}
	r.noteJVM()
	valid := r.checkFile(file)
	if valid.Properties == nil {
		r.node = "The log directories are checked once the settings are valid."
		return
	}
	found, err := node.Inspect(ctx, valid.Resolved)
	if err != nil {
		r.refuseSetting(err, file.Position)
		return
	}
	l := config.Layers{
		Static:         config.Complete(valid.Resolved),
		DynamicDefault: found.Image.Configs(metadata.BrokerResource, ""),
		DynamicBroker:  found.Image.Configs(metadata.BrokerResource, strconv.Itoa(int(found.NodeID))),
	}
	r.node = fmt.Sprintf("Node %d (%s) of cluster %s", found.NodeID, l.Of("process.roles").Text, found.ClusterID)
	if level := found.Image.MetadataVersion(); level > 0 {
		r.node += ", metadata.version " + metadata.MetadataVersionName(level)
	}
	r.checkDefaults(valid.Resolved)
	r.noteDurability(l)
	r.checkDynamic(l)
	r.checkTLS(l)
	r.noteOAuth(l)
	r.checkData(found, l)
	r.next = "Stop Kafka on this node"
	if l.HasRole("controller") && l.Clustered() {
		r.next = "Kafka and Quire cannot share a quorum: stop Kafka on all controllers"
	}
	r.next += ", then run: quire serve " + file.Name
}

func (r *report) noteJVM() {
	r.differ("There is no JMX. Prometheus metrics are served at admin.listener, and the log goes to standard error.")
	for option := range strings.FieldsSeq(auth.JVMOptions()) {
		if strings.HasPrefix(option, "-javaagent:") {
			agent, _, _ := strings.Cut(option, "=") // its arguments may hold secrets
			r.differ("KAFKA_OPTS: %s is not loaded, so its metrics or traces end.", agent)
		}
	}
}

// checkFile judges server.properties. It drops each refused setting from file, so that one blocker does not hide the next.
func (r *report) checkFile(file *serverconfig.File) serverconfig.Report {
	values, err := config.ResolveProviders(file.Values)
	if err != nil { // Validate reports it
		values = maps.Clone(file.Values)
		maps.DeleteFunc(values, func(_, value string) bool { return strings.Contains(value, "${") })
	}
	for _, key := range r.checkValues(values, file.Position) {
		delete(file.Values, key)
	}
	valid := file.Validate()
	if errors.Is(errors.Join(valid.Errors...), node.ErrNoRemoteURL) {
		const key = "remote.log.storage.system.enable"
		r.block("%s: %v", file.Position(key), node.ErrNoRemoteURL)
		delete(file.Values, key)
		valid = file.Validate()
	}
	for _, err := range valid.Errors {
		r.refuseSetting(err, file.Position)
	}
	for _, w := range slices.Concat(file.Warnings, valid.Warnings) {
		if !strings.HasPrefix(w, config.IgnoredWarning) {
			r.differ("%s", w)
		}
	}
	return valid
}

func (r *report) refuseSetting(err error, position func(key string) string) {
	if invalid, ok := errors.AsType[*config.InvalidError](err); ok {
		r.block("%s: %s: %s", position(invalid.Key), invalid.Key, config.Rule(invalid))
	} else {
		r.block("%v", err)
	}
}

// checkValues judges each setting by itself, and returns the keys that block.
func (r *report) checkValues(values map[string]string, position func(key string) string) (refused []string) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		o, ok := config.BrokerOption(key)
		if !ok {
			continue
		}
		if reason := refusal(o, values[key]); reason != "" {
			r.block("%s: %s: %s", position(key), key, reason)
			refused = append(refused, key)
		} else if o.Inert() {
			r.ignored = append(r.ignored, fmt.Sprintf("%s: %s: %s", position(key), o.Key, o.NoEffect))
		}
	}
	return refused
}

// refusal returns why a value blocks the switch, or "".
func refusal(o *config.Option, value string) string {
	const plugin = "Quire cannot load the Java plug-in %q"
	if classes := config.MissingPlugins(o.Key, value); len(classes) > 0 {
		return fmt.Sprintf(plugin, strings.Join(classes, ","))
	}
	err := o.Validate(value)
	switch invalid, ok := errors.AsType[*config.InvalidError](err); {
	case err == nil:
		return ""
	case !ok:
		return err.Error()
	case o.Type == config.Class:
		return fmt.Sprintf(plugin, invalid.Value)
	default:
		return config.Rule(invalid)
	}
}

// checkDefaults finds the keys that a file may leave out, but for which Quire's default is not Kafka's.
func (r *report) checkDefaults(values map[string]string) {
	if values["listeners"] == "" {
		r.block("listeners is not set, so Quire would listen on 127.0.0.1 only: set listeners=PLAINTEXT://:9092, which is Kafka's default")
	}
}

// noteDurability names the safer defaults that the node gets.
func (r *report) noteDurability(l config.Layers) {
	if note := config.FsyncNote(l); note != "" {
		r.differ("%s", note)
	}
	if l.HasRole("controller") && l.Of(config.ReplicationFactorKey).Source == config.Default {
		r.differ("A new topic without a replication factor gets as many replicas as the cluster has brokers, up to %d. "+
			"To keep Kafka's single replica, set %s=1.", config.ReplicasMax, config.ReplicationFactorKey)
	}
}

// checkDynamic judges the broker configs in the metadata log.
func (r *report) checkDynamic(l config.Layers) {
	position := func(string) string { return "dynamic config" }
	refused := slices.Concat(r.checkValues(l.DynamicDefault, position), r.checkValues(l.DynamicBroker, position))
	for _, key := range l.Unapplied() {
		if key == "num.recovery.threads.per.data.dir" {
			r.differ("dynamic config: %s is read only from server.properties", key)
		} else if !slices.Contains(refused, key) {
			r.block("dynamic config: Quire would not apply %q: move it to server.properties, and remove it with kafka-configs --delete-config", key)
		}
	}
}

func (r *report) checkTLS(l config.Layers) {
	differences, err := node.TLSDifferences(l)
	if err != nil {
		r.block("%v", err)
	}
	for _, text := range differences {
		r.differ("TLS on %s", text)
	}
}

func (r *report) noteOAuth(l config.Layers) {
	for _, u := range config.FindUncheckedTokens(l.Static) {
		r.differ("A new node would not start with this file, because %s: %s.", u.Problem, u.Remedy)
	}
	for key, value := range l.Static {
		if strings.HasSuffix(key, "sasl.oauthbearer.jwks.endpoint.url") && value != "" {
			r.differ("OAuth tokens that are signed with Ed448, or whose header has a malformed x5c or jwk, are refused.")
			return
		}
	}
}

func (r *report) checkData(found node.Inspection, l config.Layers) {
	if topics := found.Image.TieredTopics(); len(topics) > 0 && found.Image.RunsKafka(found.NodeID) {
		r.block("Quire cannot read the remote segments that a Kafka plug-in wrote for these topics: %s. Copy their records to other topics, or give up "+
			"the remote ones with remote.storage.enable=false and remote.log.delete.on.disable=true", strings.Join(topics, ", "))
	}
	if level := found.Image.MetadataVersion(); 0 < level && level < metadata.DirectoriesLevel {
		r.differ("Raise metadata.version to %s or later once all nodes have switched. Until then, quire cluster status warns that files "+
			"which one broker loses can delete records on all replicas.", metadata.MetadataVersionName(metadata.DirectoriesLevel))
	}
	for a := range found.Image.ACLs() {
		if found.Image.MetadataVersion() < metadata.CIDRLevel && acl.IsNetwork(a.Host) && acl.HostProblem(a.Host) == "" {
			r.differ("The ACL of %q on %q has the host %q. It matches no client in Kafka 4.3, and that network in Quire, as in Kafka 4.4.", a.Principal, a.ResourceName, a.Host)
		}
	}
	if n := len(found.Strays); n > 0 {
		r.block("the metadata log does not know %s on disk, such as %s, which a start would rename to -stray and not serve. "+
			"Restore the complete metadata log, or move the directories away if their topics were deleted", command.Count(int64(n), "partition"), strings.Join(found.Strays[:min(n, 3)], ", "))
	}
	for _, dir := range serverconfig.LogDirs(l) {
		entries, err := vfs.OS().ReadDir(dir)
		if err != nil {
			r.block("%v", err)
		}
		if faults, _ := logdir.SegmentFaults(vfs.OS(), dir); len(faults) > 0 { // an unreadable directory blocks already
			r.block("%s cannot be read in full, such as %s", command.Count(int64(len(faults)), "segment file"), faults[0])
		}
		if waiting, _ := serverconfig.JournalWaiting(dir); waiting { // an unreadable directory blocks already
			r.block("%s: a journal is waiting: %s", dir, serverconfig.JournalAdvice)
		}
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), "-future") {
				r.differ("%s: a move between log directories is not continued; let it finish first", filepath.Join(dir, e.Name()))
			}
		}
	}
}
