package container

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/quire-log/quire/internal/config"
)

// Paths in the image.
const (
	DefaultFile = "/etc/kafka/docker/server.properties"
	MountedFile = "/mnt/shared/config/server.properties"
	FinalFile   = "/opt/kafka/config/server.properties"
	DataVolume  = "/var/lib/kafka/data"
	secretsDir  = "/etc/kafka/secrets/"
)

// defaultClusterID must equal that of apache/kafka, or its volumes would be refused.
const defaultClusterID = "5L6g3nShT-eMCtK--X86sw"

// A Config is what a container was given.
type Config struct {
	ClusterID  string
	LogLevel   string // a Log4j level, or ""
	Properties map[string]string
	Warnings   []string
	Ignored    []string // the keys of Properties that Warnings reports as ignored

	root    string
	env     map[string]string
	sources map[string]string // by key
	mounts  map[string]bool   // by mount point: whether it is a volume of the user's
	logDir  string            // if the container sets none
}

var listenerHost = regexp.MustCompile(`://(\[[^]]*]|[^:]*):`)

// Variables parses the form of os.Environ, and removes what a Windows env file adds: a byte order mark and carriage returns.
func Variables(environ []string) map[string]string {
	env := map[string]string{}
	for _, pair := range environ {
		pair, marked := strings.CutPrefix(pair, "\ufeff")
		name, value, _ := strings.Cut(pair, "=")
		if _, set := env[name]; !set || !marked { // any other line overrides the file's first
			env[name] = strings.TrimSuffix(value, "\r")
		}
	}
	return env
}

// Load reads variables in the form of os.Environ, and the image's files under root.
func Load(root string, environ []string) (*Config, error) {
	env, derived := Variables(environ), false
	c := &Config{
		ClusterID: cmp.Or(strings.TrimSpace(env["CLUSTER_ID"]), defaultClusterID), LogLevel: strings.TrimSpace(env["KAFKA_LOG4J_ROOT_LOGLEVEL"]),
		Properties: map[string]string{}, root: root, env: env, sources: map[string]string{},
	}
	if strings.ContainsAny(c.ClusterID, `"'`) {
		c.Warnings = append(c.Warnings, "CLUSTER_ID contains quotes, which become part of the id; docker run --env-file does not remove them")
	}
	switch advertised, controller := env["KAFKA_ADVERTISED_LISTENERS"], env["KAFKA_PROCESS_ROLES"] == "controller"; {
	case controller && advertised == "":
		delete(env, "KAFKA_ADVERTISED_LISTENERS")
	case advertised != "" && env["KAFKA_LISTENERS"] == "":
		env["KAFKA_LISTENERS"] = listenerHost.ReplaceAllString(advertised, "://0.0.0.0:")
		derived = true
	}
	if err := c.resolveSecrets(); err != nil {
		return nil, err
	}
	if err := c.addFile(MountedFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		if errors.Is(err, syscall.EISDIR) {
			err = fmt.Errorf("%w; Docker mounts a directory when the source file does not exist", err)
		} else if errors.Is(err, fs.ErrPermission) {
			err = fmt.Errorf("%w; make it readable for uid %d", err, os.Getuid())
		}
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(env)) {
		if err := c.addVariable(name); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	if derived && c.sources["listeners"] == "KAFKA_LISTENERS" {
		c.sources["listeners"] = "KAFKA_ADVERTISED_LISTENERS"
	}
	if len(c.Properties) == 0 {
		if err := c.addFile(DefaultFile); err != nil {
			return nil, err
		}
	}
	if err := c.setLogDir(); err != nil {
		return nil, err
	}
	return c, c.checkGuards()
}

func (c *Config) setLogDir() (err error) {
	if err := c.readMounts(); err != nil {
		return err
	}
	switch p := c.Properties; {
	case c.sources["log.dirs"] == DefaultFile:
		c.logDir, err = c.chooseLogDir(p["log.dirs"])
	case p["log.dirs"] != "" || p["log.dir"] != "":
	case p["process.roles"] == "": // Kafka would not start; behave like the image without variables
		c.logDir, err = c.chooseLogDir("/tmp/kraft-combined-logs")
	default:
		c.logDir, err = c.chooseLogDir("/tmp/kafka-logs")
	}
	return err
}

func (c *Config) addFile(name string) error {
	f, err := os.Open(filepath.Join(c.root, name))
	if err != nil {
		return err
	}
	defer f.Close()
	p, err := config.ParseProperties(f)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	c.add(name, p)
	return nil
}

func (c *Config) add(source string, p config.Properties) {
	for key, value := range p.Values {
		c.Properties[key], c.sources[key] = value, source
	}
	for _, w := range p.Warnings {
		c.Warnings = append(c.Warnings, source+": "+w)
	}
}

// Source returns the variable or file that set a key, or else the variable that would.
func (c *Config) Source(key string) string { return cmp.Or(c.sources[key], Variable(key)) }

// Effective returns the properties to start the node with. It leaves out what only the image reads, and replaces Quire's
// defaults for the listener and the log directory, which are of no use in a container.
func (c *Config) Effective() map[string]string {
	p := maps.Clone(c.Properties)
	for name, value := range c.env {
		if key, ok := propertyOf(name); ok && isForImage(name, value) {
			delete(p, key)
		}
	}
	if p["process.roles"] == "" && p["listeners"] == "" && p["advertised.listeners"] == "" { // like the image without variables
		p["advertised.listeners"] = "PLAINTEXT://localhost:9092"
	}
	if c.logDir != "" {
		p["log.dirs"] = c.logDir
	}
	p["listeners"] = cmp.Or(p["listeners"], "PLAINTEXT://:9092")
	return p
}

// Save replaces FinalFile with the effective properties. Only the owner may read it, since it can hold passwords.
func (c *Config) Save() error {
	var text bytes.Buffer
	p := c.Effective()
	for _, key := range slices.Sorted(maps.Keys(p)) {
		text.WriteString(config.FormatProperty(key, p[key]))
	}
	name := filepath.Join(c.root, FinalFile)
	f, err := os.CreateTemp(filepath.Dir(name), ".server.properties")
	if err != nil {
		return err
	}
	_, err = text.WriteTo(f)
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}
