package client

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/config"
)

// Properties is the properties of a client, as its Java twin would have them. Keys that it does not know are passed over, as Java does.
type Properties map[string]string

// Resolved returns the properties as a Java client reads them: config providers applied, and values trimmed.
func (c Properties) Resolved() (Properties, error) {
	values, err := config.ResolveProviders(c)
	if err != nil {
		return nil, &Error{Kind: ErrConfig, Message: err.Error()}
	}
	delete(values, "config.providers") // a second call must not expand the values again
	for key, value := range values {
		values[key] = strings.TrimFunc(value, func(r rune) bool { return r <= ' ' })
	}
	return values, nil
}

// AddPairs sets properties given as key=value. A key without = has an empty value.
func (c Properties) AddPairs(pairs []string) {
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		c[key] = value
	}
}

// number returns an integer property, or def.
func (c Properties) number(key string, bits int, def int64) (int64, error) {
	text, ok := c[key]
	if !ok {
		return def, nil
	}
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, bits)
	if err != nil {
		typ := "INT"
		if bits == 64 {
			typ = "LONG"
		}
		return 0, ConfigError(key, text, "Not a number of type "+typ)
	}
	return n, nil
}

// AtLeast is number with a lower bound.
func (c Properties) AtLeast(key string, bits int, def, least int64) (int64, error) {
	n, err := c.number(key, bits, def)
	if err == nil && n < least {
		err = ConfigError(key, strconv.FormatInt(n, 10), fmt.Sprintf("Value must be at least %d", least))
	}
	return n, err
}

// millis is atLeast 0 as a duration.
func (c Properties) millis(key string, bits int, def int64) (time.Duration, error) {
	n, err := c.AtLeast(key, bits, def, 0)
	return time.Duration(min(n, MaxMillis)) * time.Millisecond, err
}

// MaxMillis keeps a duration from overflowing: Java's users write 9223372036854775807 for ever.
const MaxMillis = int64(1<<63-1) / int64(time.Millisecond)

// Bool returns a property that is true or false.
func (c Properties) Bool(key string, def bool) (bool, error) {
	text, ok := c[key]
	if !ok {
		return def, nil
	}
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true":
		return true, nil
	case "false":
		return false, nil
	}
	return false, ConfigError(key, text, "Expected value to be either true or false")
}

// oneOf returns a property that must be one of some words.
func (c Properties) oneOf(key, def string, words ...string) (string, error) {
	text, ok := c[key]
	if !ok {
		return def, nil
	}
	if !slices.Contains(words, text) {
		return "", ConfigError(key, text, "String must be one of: "+strings.Join(words, ", "))
	}
	return text, nil
}

func ConfigError(key, value, message string) error {
	return NewError(ErrConfig, "Invalid value %s for configuration %s: %s", value, key, message)
}

// addressPattern is an address of bootstrap.servers: an optional protocol://, a host, an IPv6 one in brackets, and a port.
var addressPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:[0-9a-zA-Z\-%._]*://)?(?:\[?([0-9a-zA-Z\-%._:]*)\]?):([0-9]+)$`)
})

// IsAddress reports whether text has the form of one address of bootstrap.servers.
func IsAddress(text string) bool { return addressPattern().MatchString(text) }

// ErrUnresolvable says that no host name of bootstrap.servers is known.
var ErrUnresolvable error = NewError(ErrConfig, "No resolvable bootstrap urls given in bootstrap.servers")

// bootstrap returns the addresses of bootstrap.servers that resolve. It reports the others to the observer.
func (c Properties) bootstrap(observer Observer) ([]string, error) {
	var found []string
	for address := range strings.SplitSeq(c["bootstrap.servers"], ",") {
		if address = strings.TrimSpace(address); address == "" {
			continue
		}
		m := addressPattern().FindStringSubmatch(address)
		if m == nil {
			return nil, NewError(ErrConfig, "Invalid url in bootstrap.servers: %s", address)
		}
		if port, err := strconv.Atoi(m[2]); err != nil || port > 65535 {
			return nil, NewError(ErrConfig, "Invalid port in bootstrap.servers: %s", address)
		}
		if net.ParseIP(m[1]) == nil && testNetwork.Load() == nil {
			if _, err := net.LookupHost(m[1]); err != nil {
				observer.Unresolved(address, m[1])
				continue
			}
		}
		found = append(found, net.JoinHostPort(m[1], m[2]))
	}
	if found == nil {
		return nil, ErrUnresolvable
	}
	return found, nil
}

// Has reports whether a property is set.
func (c Properties) Has(key string) bool { _, ok := c[key]; return ok }

// ReadProperties reads a properties file.
func ReadProperties(path string) (Properties, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	props, err := config.ReadProperties(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return props, nil
}
