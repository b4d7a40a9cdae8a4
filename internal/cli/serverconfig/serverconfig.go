package serverconfig

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/config/container"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// A File is a server.properties with its overrides.
type File struct {
	config.Properties
	Name string
}

// Read reads a server.properties. An empty name gives the defaults.
func Read(name string) (*File, error) {
	if name == "" {
		return &File{config.Properties{Values: map[string]string{}}, "no file"}, nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	p, err := config.ParseProperties(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return &File{p, name}, nil
}

// OfContainer returns the settings of the container's node. It prefers the saved file, because a start script may have set
// variables that this process lacks.
func OfContainer(root string, environ []string) (file *File, saved bool, err error) {
	if file, err = Read(filepath.Join(root, container.FinalFile)); !errors.Is(err, fs.ErrNotExist) {
		return file, true, err
	}
	c, err := container.Load(root, environ)
	if err != nil {
		return nil, false, err
	}
	return &File{config.Properties{Values: c.Effective()}, "the container's variables"}, false, nil
}

// OverrideHelp describes the flag --override.
const OverrideHelp = "override a property of the file (`key=value`; may be repeated)"

// Override applies the values of --override.
func (p *File) Override(overrides []string) error {
	for _, o := range overrides {
		key, value, ok := strings.Cut(o, "=")
		if !ok || key == "" {
			return fmt.Errorf("--override %q is not of the form key=value", o)
		}
		key = strings.TrimSpace(key)
		p.Values[key] = strings.TrimSpace(value)
		delete(p.Lines, key)
	}
	return nil
}

// Position returns the position of a key as FILE:LINE.
func (p *File) Position(key string) string {
	if n := p.Lines[key]; n > 0 {
		return fmt.Sprintf("%s:%d", p.Name, n)
	}
	return p.Name
}

// A Report is the result of validating a server.properties.
type Report struct {
	Properties map[string]string // for quire.Start: the file's values and those of the JAAS file
	Resolved   map[string]string // the same after config providers
	Errors     []error           // each stops the start
	Tolerated  []error           // each would stop the start of a new node, and this one has data
	Warnings   []string          // about keys; a node logs these itself
	Unmet      []string          // settings that need more than a single node
}

// InvalidValues returns an error for each property that is invalid by itself. It removes those, so that later checks find the next error.
func InvalidValues(properties map[string]string) (all []error) {
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		if o, ok := config.BrokerOption(key); ok {
			if err := o.Validate(properties[key]); err != nil {
				all = append(all, withPlainNumber(o, err))
				delete(properties, key)
			}
		}
	}
	return all
}

// withPlainNumber adds what to write to the refusal of a value with a unit, which only the commands take.
func withPlainNumber(o *config.Option, refusal error) error {
	if invalid, ok := errors.AsType[*config.InvalidError](refusal); ok && !o.Sensitive() {
		if plain, err := manage.WithoutUnit(o.Key, strings.TrimSpace(invalid.Value)); err == nil && o.Validate(plain) == nil {
			invalid.Message += "; write " + plain
		}
	}
	return refusal
}

// Validate makes every check that needs no port and changes no file. serve, config check and doctor all decide by it.
func (p *File) Validate() (r Report) {
	fails := func(err error) bool {
		if err != nil {
			r.Errors = append(r.Errors, err)
		}
		return err != nil
	}
	var err error
	if r.Resolved, err = config.ResolveProviders(p.Values); fails(err) {
		return r
	}
	r.Errors = InvalidValues(r.Resolved)
	if r.Warnings, err = config.CheckStatic(r.Resolved); fails(err) {
		return r
	}
	layers := config.Layers{Static: config.Complete(r.Resolved)}
	for _, m := range config.MisspeltDurability(r.Resolved) {
		if IsNew(layers) {
			fails(m.Refusal())
		} else {
			r.Tolerated = append(r.Tolerated, m.Refusal())
		}
	}
	if err := config.CheckZooKeeper(r.Resolved); err != nil && IsNew(layers) {
		fails(err)
		return r
	} else if err != nil { // stopping would not undo the split
		r.Unmet = append(r.Unmet, "zookeeper.connect: "+err.Error())
	}
	if _, err := node.OpenRemoteStore(layers); fails(err) {
		return r
	}
	if _, err := node.OpenSchemaRegistry(layers); fails(err) {
		return r
	}
	logins, err := jaasProperties(layers)
	if fails(err) {
		return r
	}
	r.Properties = maps.Clone(p.Values)
	maps.Copy(r.Properties, logins)
	maps.Copy(r.Resolved, logins)
	for _, u := range config.FindUncheckedTokens(r.Resolved) {
		if IsNew(layers) {
			fails(u.Refusal())
		} else {
			r.Tolerated = append(r.Tolerated, u.Refusal())
		}
	}
	if fails(node.CheckLogins(r.Resolved)) || fails(checkImpliedNodeID(r.Resolved, layers)) {
		return r
	}
	if !layers.Clustered() {
		r.Unmet = append(r.Unmet, config.UnmetReplication(layers.Static, 1)...)
	}
	return r
}

// checkImpliedNodeID repeats the checks with the id that a node without node.id takes: that of its log directory, or 1.
func checkImpliedNodeID(properties map[string]string, l config.Layers) error {
	if !l.Of("node.id").Null {
		return nil
	}
	properties = maps.Clone(properties)
	properties["node.id"] = "1"
	for _, dir := range slices.Backward(LogDirs(l)) {
		if meta, formatted, err := logdir.Formatted(vfs.OS(), dir); err == nil && formatted { // a node skips an unreadable one too
			properties["node.id"] = strconv.Itoa(int(meta.NodeID))
		}
	}
	properties["broker.id"] = properties["node.id"]
	_, err := config.CheckStatic(properties)
	return err
}

// jaasProperties returns a sasl.jaas.config from the JAAS file in KAFKA_OPTS for each SASL listener and mechanism that has none.
func jaasProperties(l config.Layers) (map[string]string, error) {
	listeners, err := config.Listeners(l.Static, "listeners")
	if err != nil {
		return nil, err
	}
	load := sync.OnceValues(func() (auth.JAASFile, error) { return auth.LoadJAASFile(auth.JVMOptions()) })
	mechanisms := map[string][]string{} // by listener
	for _, a := range listeners {
		own := l.Static["listener.name."+strings.ToLower(a.Name)+".sasl.enabled.mechanisms"]
		mechanisms[a.Name] = command.SplitList(cmp.Or(own, l.Of("sasl.enabled.mechanisms").Text))
	}
	if name := l.ControllerListener(); mechanisms[name] == nil { // a broker connects to it without serving it
		mechanisms[name] = []string{l.Of("sasl.mechanism.controller.protocol").Text}
	}
	added := map[string]string{}
	for listener, enabled := range mechanisms {
		for _, mechanism := range enabled {
			key := strings.ToLower("listener.name." + listener + "." + mechanism + ".sasl.jaas.config")
			if _, set := l.Static[key]; set || !strings.HasPrefix(l.Protocol(listener), "SASL_") {
				continue
			}
			file, err := load()
			if err != nil {
				return nil, err
			}
			if text, ok := file.ServerConfig(listener, mechanism); ok {
				added[key] = text
			}
		}
	}
	return added, nil
}

// LogDirs returns the log directories of a node, including metadata.log.dir.
func LogDirs(l config.Layers) []string {
	dirs := l.LogDirs()
	if meta := l.Of("metadata.log.dir"); meta.Text != "" && !slices.Contains(dirs, meta.Text) {
		dirs = append(dirs, meta.Text)
	}
	return dirs
}

// IsNew reports whether none of a node's directories is formatted.
func IsNew(l config.Layers) bool {
	return !slices.ContainsFunc(LogDirs(l), func(dir string) bool {
		_, formatted, err := logdir.Formatted(vfs.OS(), dir)
		return formatted || err != nil // the node reports the error
	})
}

// OpenFilesMin is the descriptor limit that a node with a few hundred partitions and clients needs.
const OpenFilesMin = 4096
