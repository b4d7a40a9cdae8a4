package storage

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/argparse"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/release"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage/logdir"
)

func Parser() *argparse.Parser {
	configFile := &argparse.Argument{Flags: []string{"--config", "-c"}, Required: true, Help: "The node's server.properties."}
	quorum := &argparse.Group{Exclusive: true}
	return &argparse.Parser{
		Prog:        "kafka-storage",
		Description: "Prepare and inspect a node's log directories. Needs no broker.",
		Commands: []*argparse.Parser{
			{Name: "info", Help: "Show whether the log directories are formatted, and for which cluster.",
				Arguments: []*argparse.Argument{configFile}},
			{Name: "format", Help: "Prepare the log directories for the node's first start.", Arguments: []*argparse.Argument{
				configFile,
				{Flags: []string{"--cluster-id", "-t"}, Required: true, Help: "The same id on every node; random-uuid makes one."},
				{Flags: []string{"--add-scram", "-S"}, Action: argparse.Append,
					Help: "A SCRAM user that exists from the start. Repeatable. For " +
						"example:\n'SCRAM-SHA-512=[name=admin,password=secret]'\nAlso takes iterations, and salt with saltedpassword " +
						"(both base64) in place of password."},
				{Flags: []string{"--ignore-formatted", "-g"}, Action: argparse.StoreTrue,
					Help: "Leave formatted directories as they are, instead of failing."},
				{Flags: []string{"--release-version", "-r"}, Help: release.VersionHelp},
				{Flags: []string{"--feature", "-f"}, Action: argparse.Append,
					Help: "Start one feature at another level than the release's, such as group.version=0. Repeatable."},
				{Flags: []string{"--standalone", "-s"}, Action: argparse.StoreTrue, Group: quorum,
					Help: "Make this controller the only voter of a new dynamic quorum. A dynamic quorum uses " +
						"controller.quorum.bootstrap.servers, not controller.quorum.voters."},
				{Flags: []string{"--no-initial-controllers", "-N"}, Action: argparse.StoreTrue, Group: quorum,
					Help: "Format a node that will join an existing dynamic quorum."},
				{Flags: []string{"--initial-controllers", "-I"}, Group: quorum,
					Help: "The voters of a new dynamic quorum, as ID@HOST:PORT:DIRECTORY-ID separated by commas. Give every voter the " +
						"same list."},
			}},
			{Name: "version-mapping", Help: "Show the feature levels that belong to a release.", Arguments: []*argparse.Argument{
				{Flags: []string{"--release-version", "-r"}, Help: release.VersionHelp},
			}},
			{Name: "feature-dependencies", Help: "Show which other features a feature level needs.", Arguments: []*argparse.Argument{
				{Flags: []string{"--feature", "-f"}, Action: argparse.Append, Required: true,
					Help: "A feature and its level, such as group.version=1. Repeatable."},
			}},
			{Name: "random-uuid", Help: "Print a new id for a cluster or a directory."},
		},
	}
}

// Run is kafka-storage. It works on directories, and needs no broker.
func Run(env command.Env, args []string) int {
	values, err := Parser().Parse(args)
	if err != nil {
		return argparse.PrintError(env, err, 0)
	}
	code := 0
	switch values.Command {
	case "info":
		var c *storageConfig
		if c, err = loadStorageConfig(values.Text("config")); err == nil {
			code = c.info(env)
		}
	case "format":
		err = formatStorage(env, formatOptionsOf(values))
	case "version-mapping":
		err = release.VersionMapping(env, values)
	case "feature-dependencies":
		err = release.FeatureDependencies(env, values)
	case "random-uuid":
		fmt.Fprintln(env.Stdout, kmeta.RandomUUID())
	}
	if err != nil {
		return exit(env, err)
	}
	return code
}

// exit reports the error that the tool ended with, if any, and returns the exit code.
func exit(env command.Env, err error) int {
	if e, ok := errors.AsType[*jopt.TerseError](err); ok {
		fmt.Fprintln(env.Stderr, e.Message)
		return 1
	}
	return jopt.ExitUncaught(env, err)
}

// storageConfig is what kafka-storage reads from server.properties. The other settings are validated when a node starts.
type storageConfig struct {
	layers      config.Layers
	roles       []string
	nodeID      int32
	dirs        []string // sorted, including the metadata directory
	metadataDir string
	voters      []string // of a static quorum
}

func loadStorageConfig(file string) (*storageConfig, error) {
	props, err := toolclient.LoadProperties(file)
	if err == nil {
		props, err = props.Resolved()
	}
	if err != nil {
		return nil, err
	}
	for key, value := range props {
		o, ok := config.BrokerOption(key)
		if !ok {
			continue
		}
		if err := o.Validate(value); err != nil {
			return nil, javacompat.Throw(javacompat.ConfigException, err.Error())
		}
	}
	adoptSingleNode(props)
	node := props["node.id"]
	if node == "" {
		node = props["broker.id"]
	}
	for key, value := range map[string]string{"process.roles": props["process.roles"], "node.id": node} {
		if value == "" && (key == "process.roles" || props["process.roles"] != "") {
			return nil, javacompat.Throw(javacompat.ConfigException, fmt.Sprintf("Missing required configuration \"%s\" which has no default value.", key))
		}
	}
	c := &storageConfig{layers: config.Layers{Static: props}}
	id, err := strconv.ParseInt(strings.TrimSpace(node), 10, 32)
	if err != nil || id < 0 {
		return nil, client.ConfigError("node.id", node, "Value must be at least 0")
	}
	c.nodeID = int32(id)
	c.roles = c.layers.Of("process.roles").Items()
	c.voters = c.layers.Of("controller.quorum.voters").Items()
	c.dirs = c.layers.Of("log.dirs").Items()
	if len(c.dirs) == 0 {
		c.dirs = c.layers.Of("log.dir").Items()
	}
	if len(c.dirs) == 0 {
		return nil, javacompat.Throw(javacompat.IllegalArgument, "requirement failed: At least one log directory must be defined via log.dirs or log.dir.")
	}
	c.metadataDir = c.layers.Of("metadata.log.dir").Text
	if c.metadataDir == "" {
		c.metadataDir = c.dirs[0]
	}
	c.dirs = append(slices.Clone(c.dirs), c.metadataDir)
	slices.Sort(c.dirs)
	c.dirs = slices.Compact(c.dirs)
	return c, nil
}

// adoptSingleNode completes the file of a node that runs without process.roles, which quire serve allows, if one of its directories
// is formatted. Its other directories hold no voters, so they are formatted as a broker's. Any other such file fails as in Kafka.
func adoptSingleNode(props map[string]string) {
	if props["process.roles"] != "" {
		return
	}
	for _, dir := range (config.Layers{Static: props}).LogDirs() {
		meta, formatted, err := logdir.Formatted(vfs.OS(), dir)
		if err != nil || !formatted || meta.NodeID < 0 {
			continue
		}
		props["process.roles"] = "broker"
		if props["node.id"] == "" && props["broker.id"] == "" {
			props["node.id"] = strconv.Itoa(int(meta.NodeID))
		}
		return
	}
}

func (c *storageConfig) controller() bool { return slices.Contains(c.roles, "controller") }

// info prints the state of the directories. It returns the exit code.
func (c *storageConfig) info(env command.Env) int {
	var problems, found []string
	var first *logdir.Meta
	for _, dir := range c.dirs {
		stat, err := os.Stat(dir)
		switch {
		case err != nil:
			problems = append(problems, dir+" does not exist")
			continue
		case !stat.IsDir():
			problems = append(problems, dir+" is not a directory")
			continue
		}
		found = append(found, dir)
		meta, formatted, err := logdir.Formatted(vfs.OS(), dir)
		switch {
		case err != nil:
			problems = append(problems, fmt.Sprintf("Error loading %s: %v", path.Join(dir, "meta.properties"), err))
		case !formatted:
			problems = append(problems, dir+" is not formatted.")
		case first == nil:
			first = &meta
		case first.ClusterID != meta.ClusterID:
			problems = append(problems, "Mismatched cluster IDs between storage directories.")
		case first.NodeID != meta.NodeID:
			problems = append(problems, "Mismatched node IDs between storage directories.")
		}
	}
	list := func(one, many string, lines []string) {
		switch len(lines) {
		case 0:
			return
		case 1:
			fmt.Fprintln(env.Stdout, one)
		default:
			fmt.Fprintln(env.Stdout, many)
		}
		fmt.Fprintf(env.Stdout, "  %s\n\n", strings.Join(lines, "\n  "))
	}
	list("Found log directory:", "Found log directories:", found)
	if first != nil {
		directory := ""
		if first.DirectoryID != (kmeta.UUID{}) {
			directory = "directory.id=" + first.DirectoryID.String() + ", "
		}
		fmt.Fprintf(env.Stdout, "Found metadata: {cluster.id=%s, %snode.id=%d, version=1}\n\n", first.ClusterID, directory, first.NodeID)
	}
	list("Found problem:", "Found problems:", problems)
	if problems != nil {
		return 1
	}
	return 0
}
