package container

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/config"
)

// notProperties are the KAFKA_ variables that configure the JVM or Log4j.
var notProperties = []string{
	"GC_LOG_OPTS", "HEAP_OPTS", "JMX_HOSTNAME", "JMX_OPTS", "JVM_PERFORMANCE_OPTS", "LOG4J_LOGGERS", "LOG4J_OPTS",
	"LOG4J_ROOT_LOGLEVEL", "OPTS", "TOOLS_LOG4J_LOGLEVEL", "VERSION",
}

// propertyOf returns the key that a variable sets.
func propertyOf(name string) (key string, ok bool) {
	key, ok = strings.CutPrefix(name, "KAFKA_")
	if !ok || slices.Contains(notProperties, key) {
		return "", false
	}
	key = strings.ReplaceAll(strings.ToLower(key), "_", ".")
	return strings.ReplaceAll(strings.ReplaceAll(key, "...", "-"), "..", "_"), true
}

// Variable returns the name of the variable that sets a key.
func Variable(key string) string {
	return "KAFKA_" + strings.ToUpper(strings.NewReplacer(".", "_", "_", "__", "-", "___").Replace(key))
}

// settingAdvice matches the advice to set a key, so that Explain can name its variable instead. It only rewords a message.
var settingAdvice = lazy.Regexp(`\b(set|or) ([a-z0-9.]+)=`)

// Explain states an error in terms of the container's variables and files.
func (c *Config) Explain(err error) string {
	text := settingAdvice().ReplaceAllStringFunc(err.Error(), func(advice string) string {
		if m := settingAdvice().FindStringSubmatch(advice); config.Recognized(m[2]) {
			return m[1] + " " + Variable(m[2]) + "="
		}
		return advice
	})
	invalid, ok := errors.AsType[*config.InvalidError](err)
	if !ok {
		return text
	}
	if listener, ok := errors.AsType[*config.UnmappedListenerError](err); ok {
		text += "; add " + listener.Name + ":PLAINTEXT to KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, which must give every listener's protocol"
	}
	if invalid.Key == "zookeeper.connect" {
		text += ". quire container convert FILE makes that change in a compose file"
	}
	return c.Source(invalid.Key) + ": " + text
}

// serviceLink matches the NAME=VALUE pairs that Kubernetes sets for a service whose name starts with kafka.
var serviceLink = lazy.Regexp(`^\w+_(SERVICE_(HOST|PORT\w*)=|PORT_\d+_(TCP|UDP|SCTP)\w*=|PORT=(tcp|udp|sctp)://)`)

// isForImage reports whether a variable becomes a property that is not meant for the node.
func isForImage(name, value string) bool {
	key, _ := propertyOf(name)
	return !config.Recognized(key) && (ignoredBy(name) != nil || serviceLink().MatchString(name+"="+value) ||
		slices.ContainsFunc(secrets, func(s secret) bool { return s.from == name }))
}

// addVariable parses a variable as a line of a properties file, so backslashes in its value are escapes.
func (c *Config) addVariable(name string) error {
	key, ok := propertyOf(name)
	trimmed := strings.TrimSpace(name)
	spaced := fmt.Sprintf("%q is ignored: remove the space from its name", name)
	if !ok {
		if trimmed != name && (trimmed == "CLUSTER_ID" || strings.HasPrefix(trimmed, "KAFKA_")) {
			c.Warnings = append(c.Warnings, spaced)
		}
		return nil
	}
	p, err := config.ParseProperties(strings.NewReader(key + "=" + c.env[name]))
	if err != nil {
		return err
	}
	given := c.spelling(name)
	c.add(given, p)
	for parsed, line := range p.Lines {
		if line == 1 {
			key = parsed // it ends at a space or colon in the name
		}
	}
	switch {
	case len(p.Values) > 1:
		c.Warnings = append(c.Warnings, given+" has several lines, and only the first is its value; join them, or end each with a backslash")
	case config.Recognized(key) || isForImage(name, c.env[name]):
	case key == "zookeeper.connect" && c.env[name] == "":
	case strings.HasPrefix(key, "zookeeper."):
		c.Ignored = append(c.Ignored, key)
		c.Warnings = append(c.Warnings, given+" is ignored: Quire needs no ZooKeeper; quire container convert rewrites a compose file without it")
	case trimmed != name:
		c.Ignored, c.Warnings = append(c.Ignored, key), append(c.Warnings, spaced)
	default:
		c.Ignored = append(c.Ignored, key)
		c.Warnings = append(c.Warnings, given+" is ignored: there is no such setting; "+suggest(key))
	}
	return nil
}

func suggest(key string) string {
	if strings.HasSuffix(key, "cluster.id") {
		return "did you mean CLUSTER_ID?"
	}
	if o, ok := config.Lookup(config.Topic(), key); ok && len(o.Broker) > 0 {
		return "did you mean " + Variable(o.Broker[0]) + "?"
	}
	known := slices.Clone(config.Broker())
	for _, s := range secrets {
		from, _ := propertyOf(s.from)
		known = append(known, config.Option{Key: from})
	}
	if near := config.Nearest(known, key); near != "" {
		return "did you mean " + Variable(near) + "?"
	}
	return "remove it"
}
