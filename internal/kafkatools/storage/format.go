package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/argparse"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/release"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// formatting is one call of kafka-storage format.
type formatting struct {
	*storageConfig
	clusterID string
	ignore    bool
	release   int16
	levels    map[string]int16
	voters    []kmeta.QuorumVoter // of a dynamic quorum; nil: no voters are written
	records   []kmeta.Record
}

// formatOptions are the options of kafka-storage format.
type formatOptions struct {
	config, clusterID                string
	ignoreFormatted                  bool
	release                          *string // nil: the default
	features, scram                  []string
	standalone, noInitialControllers bool
	initialControllers               *string // nil without the option
}

func formatOptionsOf(values *argparse.Values) formatOptions {
	optional := func(name string) *string {
		if !values.Has(name) {
			return nil
		}
		return new(values.Text(name))
	}
	return formatOptions{
		config:               values.Text("config"),
		clusterID:            values.Text("cluster-id"),
		ignoreFormatted:      values.Has("ignore-formatted"),
		release:              optional("release-version"),
		features:             values.All("feature"),
		scram:                values.All("add-scram"),
		standalone:           values.Has("standalone"),
		noInitialControllers: values.Has("no-initial-controllers"),
		initialControllers:   optional("initial-controllers"),
	}
}

// FormatStandalone does what kafka-storage format --standalone does, with its output. It returns the exit code.
func FormatStandalone(env command.Env, configFile, clusterID string) int {
	return exit(env, formatStorage(env, formatOptions{config: configFile, clusterID: clusterID, standalone: true}))
}

func formatStorage(env command.Env, o formatOptions) error {
	c, err := loadStorageConfig(o.config)
	if err != nil {
		return err
	}
	f := &formatting{storageConfig: c, clusterID: o.clusterID, ignore: o.ignoreFormatted, release: metadata.DefaultMetadataVersion}
	if o.release != nil {
		if f.release, err = release.Parse(*o.release); err != nil {
			return err
		}
	}
	if f.levels, err = featureLevels(o.features); err != nil {
		return err
	}
	if err := f.quorum(o); err != nil {
		return err
	}
	if err := f.checkLevels(o); err != nil {
		return err
	}
	f.records = metadata.BootstrapRecordsAt(f.release, f.levels)
	if len(o.scram) > 0 {
		if f.release < scramSince {
			return jopt.Terse("SCRAM is only supported in metadata.version %s or later.", metadata.MetadataVersionName(scramSince))
		}
		for _, text := range o.scram {
			credential, err := parseScram(text)
			if err != nil {
				return err
			}
			f.records = append(f.records, credential)
		}
	}
	return f.run(env)
}

// featureLevels reads feature=level pairs.
func featureLevels(pairs []string) (map[string]int16, error) {
	levels := make(map[string]int16)
	for _, pair := range pairs {
		fail := func(why string) error {
			return javacompat.Throw("java.lang.RuntimeException", fmt.Sprintf("Can't parse feature=level string %s: %s", pair, why))
		}
		name, digits, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, fail("equals sign not found.")
		}
		n, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 16)
		if err != nil {
			return nil, fail("unable to parse " + strings.TrimSpace(digits) + " as a short.")
		}
		levels[strings.TrimSpace(name)] = int16(n)
	}
	return levels, nil
}

// quorum validates the options that describe the quorum.
func (f *formatting) quorum(o formatOptions) error {
	static := len(f.storageConfig.voters) > 0
	initial := o.initialControllers != nil
	switch {
	case static && (o.standalone || initial):
		return jopt.Terse("You cannot specify controller.quorum.voters and format the node with --initial-controllers or --standalone. " +
			"If you want to use dynamic quorum, please remove controller.quorum.voters and specify controller.quorum.bootstrap.servers instead.")
	case o.standalone && !f.controller():
		return jopt.Terse("You can only use --standalone on a controller.")
	case o.standalone:
		voter, err := f.alone()
		if err != nil {
			return err
		}
		f.voters = []kmeta.QuorumVoter{voter}
	case initial:
		var err error
		if f.voters, err = f.parseVoters(*o.initialControllers); err != nil {
			return err
		}
	case f.controller() && !static && !o.noInitialControllers:
		return jopt.Terse("Because controller.quorum.voters is not set on this controller, you must specify one of the following: --standalone, --initial-controllers, or --no-initial-controllers.")
	}
	return nil
}

// kraftVersions is what a voter of this build supports.
var kraftVersions = kmeta.KRaftVersionRange{MinSupportedVersion: 0, MaxSupportedVersion: 1}

func (f *formatting) voter(id int32, host string, port uint16, dir kmeta.UUID) kmeta.QuorumVoter {
	return kmeta.QuorumVoter{VoterID: id, VoterDirectoryID: dir, KRaftVersionFeature: kraftVersions,
		Endpoints: []kmeta.VoterEndpoint{{Name: f.controllerListener(), Host: host, Port: port}}}
}

func (f *formatting) controllerListener() string {
	names := f.layers.Of("controller.listener.names").Items()
	if len(names) == 0 {
		return ""
	}
	return names[0]
}

// alone returns this node as the only voter, at its controller listener's address.
func (f *formatting) alone() (v kmeta.QuorumVoter, err error) {
	for _, key := range []string{"advertised.listeners", "listeners"} {
		listeners, err := config.Listeners(f.layers.Static, key)
		if err != nil {
			return v, javacompat.Throw(javacompat.ConfigException, err.Error())
		}
		for _, l := range listeners {
			if !strings.EqualFold(l.Name, f.controllerListener()) {
				continue
			}
			host := l.Host
			if host == "" {
				host = "localhost"
			}
			return f.voter(f.nodeID, host, l.Port, kmeta.RandomUUID()), nil
		}
	}
	return v, javacompat.Throw("java.lang.RuntimeException", "No controller listeners found.")
}

// parseVoters reads id@host:port:directory, separated by commas.
func (f *formatting) parseVoters(text string) ([]kmeta.QuorumVoter, error) {
	var voters []kmeta.QuorumVoter
	for item := range strings.SplitSeq(text, ",") {
		item = strings.TrimSpace(item)
		bad := func(why string) error { return javacompat.Throw(javacompat.IllegalArgument, why) }
		idText, rest, ok := strings.Cut(item, "@")
		if !ok {
			return nil, bad("No @ found in dynamic voter string.")
		}
		id, err := strconv.ParseInt(idText, 10, 32)
		if err != nil {
			return nil, bad("Failed to parse node id in dynamic voter string.")
		}
		if id < 0 {
			return nil, bad("Invalid negative node id in dynamic voter string.")
		}
		hostEnd := strings.IndexByte(rest, ':')
		if strings.HasPrefix(rest, "[") {
			hostEnd = strings.IndexByte(rest, ']') + 1
			if hostEnd == 0 {
				return nil, bad("Hostname began with left bracket, but no right bracket was found.")
			}
		}
		if hostEnd <= 0 || hostEnd >= len(rest) || rest[hostEnd] != ':' {
			return nil, bad("No colon following hostname could be found.")
		}
		host := strings.Trim(rest[:hostEnd], "[]")
		portText, dirText, ok := strings.Cut(rest[hostEnd+1:], ":")
		if !ok {
			return nil, bad("No colon following port could be found.")
		}
		port, err := net.LookupPort("tcp", portText)
		if n, e := strconv.ParseUint(portText, 10, 16); e != nil || err != nil || int(n) != port {
			return nil, bad("Failed to parse port in dynamic voter string.")
		}
		dir, err := kmeta.ParseUUID(dirText)
		if err != nil {
			return nil, bad("Failed to parse directory ID in dynamic voter string.")
		}
		voters = append(voters, f.voter(int32(id), host, uint16(port), dir))
	}
	slices.SortFunc(voters, func(a, b kmeta.QuorumVoter) int { return int(a.VoterID) - int(b.VoterID) })
	for i := 1; i < len(voters); i++ {
		if voters[i].VoterID == voters[i-1].VoterID {
			return nil, javacompat.Throw(javacompat.IllegalArgument, fmt.Sprintf("Node id %d was specified more than once.", voters[i].VoterID))
		}
	}
	return voters, nil
}

// checkLevels validates the requested feature levels, and derives the release from metadata.version.
func (f *formatting) checkLevels(o formatOptions) error {
	if level, ok := f.levels[metadata.MetadataVersion]; ok {
		if o.release != nil {
			return jopt.Terse("Use --release-version instead of --feature metadata.version=X to avoid ambiguity.")
		}
		feature, _ := metadata.FeatureByName(metadata.MetadataVersion)
		if _, known := feature.Step(level); !known {
			return javacompat.Throw(javacompat.IllegalArgument, fmt.Sprintf("No MetadataVersion with feature level %d", level))
		}
		f.release = level
		delete(f.levels, metadata.MetadataVersion)
	}
	for _, name := range slices.Sorted(maps.Keys(f.levels)) {
		if _, ok := metadata.FeatureByName(name); !ok {
			var known []string
			for _, feature := range metadata.Features {
				if feature.Name != metadata.MetadataVersion {
					known = append(known, feature.Name)
				}
			}
			slices.Sort(known)
			return jopt.Terse("Unsupported feature: %s. Supported features are: %s", name, strings.Join(known, ", "))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.levels)) {
		feature, _ := metadata.FeatureByName(name)
		step, ok := feature.Step(f.levels[name])
		if !ok {
			return javacompat.Throw(javacompat.IllegalArgument, fmt.Sprintf("No feature:%s with feature level %d", name, f.levels[name]))
		}
		if name == metadata.KRaftVersion {
			const dynamic = "controller.quorum.voters is empty and one of the flags --standalone, --initial-controllers, or --no-initial-controllers is used. For dynamic controllers support, try "
			switch quorum := len(f.storageConfig.voters) == 0; {
			case step.Level > 0 && !quorum:
				return jopt.Terse("Cannot set kraft.version to %d unless "+dynamic+"using one of --standalone, --initial-controllers, or --no-initial-controllers and removing controller.quorum.voters.", step.Level)
			case step.Level == 0 && quorum:
				return jopt.Terse("Cannot set kraft.version to %d if "+dynamic+"removing the --feature flag for kraft.version.", step.Level)
			}
		}
	}
	return nil
}

// keepIDVariable is set by the container image. It makes --ignore-formatted accept the cluster id of a formatted directory, as early
// releases of KRaft did. Start scripts that were written for those pass a new random id at each start.
const keepIDVariable = "QUIRE_KEEP_CLUSTER_ID"

// run formats the directories that are not formatted yet. The metadata directory comes last, because its meta.properties lets the node
// start.
func (f *formatting) run(env command.Env) error {
	fsys := vfs.OS()
	var bare, done []string
	keepID := f.ignore && os.Getenv(keepIDVariable) != ""
	for _, dir := range f.dirs {
		meta, formatted, err := logdir.Formatted(fsys, dir)
		if keepID && formatted && meta.ClusterID != "" { // the other directories must still agree with this one
			f.clusterID, keepID = meta.ClusterID, false
		}
		switch {
		case err != nil:
			return javacompat.Throw("java.lang.RuntimeException", err.Error())
		case !formatted:
			bare = append(bare, dir)
			continue
		case meta.ClusterID != "" && meta.ClusterID != f.clusterID:
			return javacompat.Throw("java.lang.RuntimeException", fmt.Sprintf("Invalid cluster.id in: %s. Expected %s, but read %s", path.Join(dir, "meta.properties"), f.clusterID, meta.ClusterID))
		case meta.NodeID >= 0 && meta.NodeID != f.nodeID:
			return javacompat.Throw("java.lang.RuntimeException", fmt.Sprintf("Stored node id %d doesn't match previous node id %d in %s. If you moved your data, make sure your configured node id matches. "+
				"If you intend to create a new node, you should remove all data in your data directories.", meta.NodeID, f.nodeID, path.Join(dir, "meta.properties")))
		}
		done = append(done, dir)
	}
	last := func(a, b string) int { return boolCompare(a == f.metadataDir, b == f.metadataDir) }
	slices.SortStableFunc(bare, last)
	slices.SortStableFunc(done, last)
	switch {
	case len(done) > 0 && !f.ignore:
		return jopt.Terse("Log directory %s is already formatted. Use --ignore-formatted to ignore this directory and format the others.", done[0])
	case len(bare) == 0:
		fmt.Fprintln(env.Stdout, "All of the log directories are already formatted.")
		return nil
	}
	fmt.Fprintf(env.Stdout, "Bootstrap metadata: %s\n", f.describe())
	for _, dir := range bare {
		if err := f.directory(env, fsys, dir); err != nil {
			if errors.Is(err, fs.ErrExist) { // another process was faster
				return jopt.Terse("Log directory %s is already formatted. Use --ignore-formatted to ignore this directory and format the others.", dir)
			}
			return jopt.Terse("Error while writing meta.properties file %s: %v", dir, err)
		}
	}
	return nil
}

func boolCompare(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// directory formats one directory.
func (f *formatting) directory(env command.Env, fsys vfs.FS, dir string) error {
	meta := logdir.Meta{ClusterID: f.clusterID, NodeID: f.nodeID, DirectoryID: kmeta.RandomUUID()}
	kind := "data directory"
	if dir == f.metadataDir {
		kind = "metadata directory"
		if f.voters != nil {
			kind = "dynamic metadata directory"
		}
		for _, v := range f.voters {
			if v.VoterID == f.nodeID {
				kind, meta.DirectoryID = "dynamic metadata voter directory", v.VoterDirectoryID
			}
		}
	}
	now := time.Now().UnixMilli()
	bootstrap := metadata.Snapshot{Records: f.records}
	data, err := bootstrap.AppendTo(nil, now)
	if err != nil {
		return err
	}
	fmt.Fprintf(env.Stdout, "Formatting %s %s with metadata.version %s.\n", kind, dir, metadata.MetadataVersionName(f.release))
	if dir == f.metadataDir && f.voters != nil {
		if err := node.WriteVoters(fsys, dir, f.voters); err != nil {
			return err
		}
	}
	return logdir.Format(fsys, dir, meta, data)
}

// describe is the bootstrap metadata as Java prints it.
func (f *formatting) describe() string {
	var out strings.Builder
	out.WriteString("BootstrapMetadata(records=[")
	for i, r := range f.records {
		if i > 0 {
			out.WriteString(", ")
		}
		out.WriteString("ApiMessageAndVersion(")
		switch r := r.(type) {
		case *kmeta.FeatureLevelRecord:
			fmt.Fprintf(&out, "FeatureLevelRecord(name='%s', featureLevel=%d)", r.Name, r.FeatureLevel)
		case *kmeta.UserScramCredentialRecord:
			fmt.Fprintf(&out, "UserScramCredentialRecord(name='%s', mechanism=%d, salt=%s, storedKey=%s, serverKey=%s, iterations=%d)",
				r.Name, r.Mechanism, javaBytes(r.Salt), javaBytes(r.StoredKey), javaBytes(r.ServerKey), r.Iterations)
		}
		out.WriteString(" at version 0)")
	}
	fmt.Fprintf(&out, "], metadataVersionLevel=%d, source=format command)", f.release)
	return out.String()
}

// javaBytes is Arrays.toString: signed numbers.
func javaBytes(b []byte) string {
	texts := make([]string, len(b))
	for i, c := range b {
		texts[i] = strconv.Itoa(int(int8(c)))
	}
	return "[" + strings.Join(texts, ", ") + "]"
}
