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
	"slices"
	"strings"
	"syscall"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/config"
)

// Paths in the image.
const (
	DefaultFile  = "/etc/kafka/docker/server.properties"
	MountedFile  = "/mnt/shared/config/server.properties"
	FinalFile    = "/opt/kafka/config/server.properties"
	DataVolume   = "/var/lib/kafka/data"
	secretsDir   = "/etc/kafka/secrets/"
	combinedLogs = "/tmp/kraft-combined-logs"
	kafkaLogs    = "/tmp/kafka-logs"
)

// A Config is what a container was given.
type Config struct {
	ClusterID  string // "" if the container must draw one
	GivenID    string // "" if ClusterID is that of the volume, or a default
	LogLevel   string // a Log4j level, or ""
	Properties map[string]string
	Warnings   []string
	Ignored    []string // the keys of Properties that Warnings reports as ignored
	Topics     []Topic
	JAASFile   string // for KAFKA_OPTS, if that names none

	// What a new node is formatted with.
	Users  []User
	Voters []Voter

	MustBeFormatted bool // the user formats the volume

	root       string
	image      *image            // the one that the container was written for
	origins    map[string]string // by variable: its name before translate
	mistakes   []error           // for checkMistakes
	idIsForNew bool              // the given id does not bind a formatted volume
	client     map[string]string // the properties of a client of this node
	env        map[string]string
	sources    map[string]string // by key
	mounts     map[string]bool   // by mount point: whether it is a volume of the user's
	logDir     string            // if the container sets none
	preview    *Preview          // nil in a container
}

var listenerHost = lazy.Regexp(`://(\[[^]]*]|[^:]*):`)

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
func Load(root string, environ []string) (*Config, error) { return LoadWith(root, environ, "") }

// LoadWith is Load, but takes the properties from a file, unless that is "". Configure wrote the file, and a script may have edited it.
func LoadWith(root string, environ []string, file string) (*Config, error) {
	return newConfig(root, environ).load(file, file)
}

// Configure writes the settings to a file for LoadWith. That may be left from an earlier start, and so its content does not count.
func Configure(root string, environ []string, file string) error {
	c, err := newConfig(root, environ).load("", file)
	if err != nil {
		return err
	}
	return c.save(file, c.Effective())
}

func newConfig(root string, environ []string) *Config {
	return &Config{
		Properties: map[string]string{}, root: root, env: Variables(environ), image: apache,
		origins: map[string]string{}, sources: map[string]string{},
	}
}

// load takes the properties from file, unless that is "". own is the file of another image that this one reads or replaces.
func (c *Config) load(file, own string) (*Config, error) {
	c.LogLevel = strings.TrimSpace(c.env["KAFKA_LOG4J_ROOT_LOGLEVEL"])
	for _, i := range images {
		if err := c.translate(i); err != nil {
			return nil, err
		}
	}
	var err error
	if c.Topics, err = parseTopics(c.take(TopicsVariable)); err != nil {
		c.mistakes = append(c.mistakes, err)
	}
	if err := c.readSettings(); err != nil {
		return nil, err
	}
	if file != "" {
		clear(c.Properties)
		if err := c.addFile(file); err != nil {
			return nil, err
		}
	}
	if err := c.setLogDir(); err != nil {
		return nil, err
	}
	if err := errors.Join(c.checkGuards(own), c.checkZooKeeperData(), c.checkEarlierLogDir(), c.checkMistakes()); err != nil {
		return nil, err
	}
	c.setClusterID()
	c.Warnings = append(c.Warnings, c.modernize(maps.Clone(c.Properties))...)
	return c, nil
}

// readSettings fills Properties from the mounted files and the variables.
func (c *Config) readSettings() error {
	fromFiles, err := c.addMountedFiles()
	if err != nil {
		return err
	}
	security, err := c.takeBitnami()
	if err != nil {
		return err
	}
	c.applyDefaults()
	switch env := c.env; {
	case env["KAFKA_PROCESS_ROLES"] == "controller" && env["KAFKA_ADVERTISED_LISTENERS"] == "":
		delete(env, "KAFKA_ADVERTISED_LISTENERS")
	case env["KAFKA_ADVERTISED_LISTENERS"] != "" && env["KAFKA_LISTENERS"] == "" && c.image != bitnami:
		env["KAFKA_LISTENERS"] = listenerHost().ReplaceAllString(env["KAFKA_ADVERTISED_LISTENERS"], "://0.0.0.0:")
		c.origins["KAFKA_LISTENERS"] = c.spelling("KAFKA_ADVERTISED_LISTENERS")
	}
	c.advertiseHostName()
	if err := c.resolveSecrets(); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(c.env)) {
		if err := c.addVariable(name); err != nil {
			return fmt.Errorf("%s: %w", c.spelling(name), err)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(fromFiles)) {
		if strings.TrimSpace(c.Properties[key]) != strings.TrimSpace(fromFiles[key]) {
			if err := c.contradiction(c.Source(key), key+" in "+bitnami.settingsFile, config.Protects(key)); err != nil {
				return err
			}
		}
	}
	if len(c.Properties) == 0 && c.preview == nil {
		if err := c.addFile(DefaultFile); err != nil {
			return err
		}
		if c.advertisesOwnName() {
			delete(c.Properties, "advertised.listeners")
		}
	}
	c.leaveZooKeeper()
	return c.secureAsBitnami(security)
}

// addMountedFiles returns the properties of Bitnami's file, which nothing may override: that image then ignores the variables.
func (c *Config) addMountedFiles() (fixed map[string]string, _ error) {
	for _, i := range slices.Backward(images) {
		if i.settingsFile == "" {
			continue
		}
		switch err := c.addFile(i.settingsFile); {
		case errors.Is(err, fs.ErrNotExist):
		case errors.Is(err, syscall.EISDIR):
			return nil, fmt.Errorf("%w; Docker mounts a directory when the source file does not exist", err)
		case errors.Is(err, fs.ErrPermission):
			return nil, fmt.Errorf("%w; make it readable for uid %d", err, os.Getuid())
		case err != nil:
			return nil, err
		case i == bitnami:
			c.image, fixed = i, maps.Clone(c.Properties)
		}
	}
	return fixed, nil
}

func (c *Config) setLogDir() (err error) {
	if err := c.readMounts(); err != nil {
		return err
	}
	c.anchorLogDirs()
	switch p := c.Properties; {
	case c.sources["log.dirs"] == DefaultFile:
		c.logDir, err = c.chooseLogDir(p["log.dirs"])
	case p["log.dirs"] != "" || p["log.dir"] != "":
	case p["process.roles"] == "": // Kafka would not start; behave like the image without variables
		c.logDir, err = c.chooseLogDir(combinedLogs)
	default:
		c.logDir, err = c.chooseLogDir(kafkaLogs)
	}
	return err
}

// path returns where a path of the container is. A relative one is below the working directory.
func (c *Config) path(name string) string {
	if !filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(c.root, name)
}

func (c *Config) readProperties(name string) (config.Properties, error) {
	f, err := os.Open(c.path(name))
	if err != nil {
		return config.Properties{}, err
	}
	defer f.Close()
	p, err := config.ParseProperties(f)
	if err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return p, err
}

func (c *Config) addFile(name string) error {
	p, err := c.readProperties(name)
	if err == nil {
		c.add(name, p)
	}
	return err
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
	c.modernize(p)
	if p["process.roles"]+p["listeners"]+p["advertised.listeners"] == "" && !c.advertisesOwnName() { // like the image without variables
		p["advertised.listeners"] = "PLAINTEXT://localhost:9092"
	}
	if c.logDir != "" {
		p["log.dirs"] = c.logDir
	}
	p["listeners"] = cmp.Or(p["listeners"], "PLAINTEXT://:9092")
	return p
}

// Save replaces FinalFile with the effective properties.
func (c *Config) Save() error { return c.save(FinalFile, c.Effective()) }

// save replaces a file. Only the owner may read it, since it can hold passwords.
func (c *Config) save(name string, p map[string]string) error {
	var text bytes.Buffer
	for _, key := range slices.Sorted(maps.Keys(p)) {
		text.WriteString(config.FormatProperty(key, p[key]))
	}
	name = c.path(name)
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
