package oauth

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Name is the mechanism's name.
const Name = "OAUTHBEARER"

const (
	keyPrefix   = "sasl.oauthbearer."
	classPrefix = "org.apache.kafka.common.security.oauthbearer."
)

// settings reads properties and JAAS options, and keeps the first error.
type settings struct {
	properties, jaas map[string]string
	err              error
}

func (s *settings) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf(format, args...)
	}
}

func (s *settings) get(key string) string { return s.properties[key] }

func (s *settings) duration(key string, def int64, unit time.Duration) time.Duration {
	return s.parseDuration(key, s.get(key), def, unit)
}

func (s *settings) jaasDuration(key string, def int64, unit time.Duration) time.Duration {
	return s.parseDuration(key, s.jaas[key], def, unit)
}

func (s *settings) parseDuration(key, text string, n int64, unit time.Duration) time.Duration {
	if text != "" {
		var err error
		if n, err = strconv.ParseInt(strings.TrimSpace(text), 10, 64); err != nil || n < 0 {
			s.fail("%s=%s: expected a number that is not negative", key, text)
		}
	}
	return time.Duration(min(n, math.MaxInt32)) * unit
}

// class returns which of Kafka's classes a property names, or "" if it is not set.
func (s *settings) class(key string, known ...string) string {
	name, kafkas := strings.CutPrefix(s.properties[key], classPrefix)
	name = strings.TrimPrefix(name, "secured.") // the package before Kafka 4.0
	if s.properties[key] != "" && (!kafkas || !slices.Contains(known, name)) {
		s.fail("%s=%s: Quire loads no Java classes; use %s", key, s.properties[key], classPrefix+known[0])
	}
	return name
}
