package container

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/config"
)

// TopicsVariable lists topics as NAME[:PARTITIONS[:REPLICAS[:CONFIG...]]], which extends the form of wurstmeister/kafka.
const TopicsVariable = "KAFKA_CREATE_TOPICS"

// A Topic is created at the start unless it exists.
type Topic struct {
	Name       string
	Partitions int32 // -1: the cluster's default
	Replicas   int16 // likewise
	Configs    map[string]string
}

var (
	topicName = lazy.Regexp(`^[\w.-]{1,249}$`)
	// bothPolicies matches the one value whose comma does not end a topic.
	bothPolicies = lazy.Regexp(`([:=])(compact,delete|delete,compact)([:,\s]|$)`)
)

func parseTopics(text string) ([]Topic, error) {
	const both = "compact+delete"
	var topics []Topic
	for _, item := range splitList(bothPolicies().ReplaceAllString(text, "${1}"+both+"$3")) {
		t, err := parseTopic(strings.Split(strings.ReplaceAll(item, both, "compact,delete"), ":"))
		if err == nil && slices.ContainsFunc(topics, func(other Topic) bool { return other.Name == t.Name }) {
			err = errors.New("it is listed twice")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: topic %q: %w; write NAME[:PARTITIONS[:REPLICAS[:KEY=VALUE...]]], separated by commas", TopicsVariable, t.Name, err)
		}
		topics = append(topics, t)
	}
	return topics, nil
}

func parseTopic(fields []string) (Topic, error) {
	fields = append(fields, "", "")
	t := Topic{Name: fields[0], Configs: map[string]string{}}
	if !topicName().MatchString(t.Name) || t.Name == "." || t.Name == ".." {
		return t, errors.New("a name has at most 249 letters, digits, dots, underscores and hyphens")
	}
	counts := [2]int64{-1, -1}
	for i, bits := range []int{32, 16} {
		if n, err := strconv.ParseInt(fields[i+1], 10, bits); err == nil && n > 0 {
			counts[i] = n
		} else if fields[i+1] != "" {
			return t, fmt.Errorf("%q is not a positive number", fields[i+1])
		}
	}
	t.Partitions, t.Replicas = int32(counts[0]), int16(counts[1])
	for _, field := range fields[3:] {
		if key, value, ok := strings.Cut(field, "="); ok {
			t.Configs[key] = value
		} else if field != "" {
			t.Configs["cleanup.policy"] = field
		}
	}
	return t, config.ValidateTopic(t.Configs)
}
