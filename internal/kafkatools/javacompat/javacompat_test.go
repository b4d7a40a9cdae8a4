package javacompat

import (
	"testing"
	"time"
)

// The order of java.util.HashMap, as Kafka's tools printed it.
func TestJavaMapOrder(t *testing.T) {
	names := []string{"gl-classic", "gl-consumer"}
	HashMapOrder(names, HashCode, HashMapCapacity)
	if names[0] != "gl-consumer" {
		t.Errorf("groups in the order %q", names)
	}
	quotas := []string{"producer_byte_rate", "consumer_byte_rate"}
	HashMapOrder(quotas, HashCode, len(quotas))
	if quotas[0] != "consumer_byte_rate" {
		t.Errorf("quotas in the order %q", quotas)
	}
}

func TestJavaTimes(t *testing.T) {
	for text, want := range map[string]int64{"1970-01-01T00:00:01.500": 1500, "1970-01-01T01:00:00.000+01:00": 0, "1970-01-01T00:00:00.007Z": 7} {
		if got, err := ParseDateTime(text); got != want || err != nil {
			t.Errorf("%s = %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"yesterday", "2001-02-03T04:05:06", "2001-02-30T00:00:00.000"} {
		if got, err := ParseDateTime(text); err == nil {
			t.Errorf("%s = %d, want a complaint", text, got)
		}
	}
	for text, want := range map[string]time.Duration{"P1D": 24 * time.Hour, "pt1h2m3.5s": 3723500 * time.Millisecond, "-PT1S": -time.Second, "PT-1.5S": -1500 * time.Millisecond} {
		if got, err := ParseDuration(text); got != want || err != nil {
			t.Errorf("%s = %s, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "P", "PT", "1D", "P1H"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q = %s, want a complaint", text, got)
		}
	}
}

func TestBrokerErrors(t *testing.T) {
	own := "the broker's own words"
	for _, c := range []struct {
		code    int16
		message *string
		want    string
	}{
		{36, nil, "org.apache.kafka.common.errors.TopicExistsException: Topic with this name already exists."},
		{36, &own, "org.apache.kafka.common.errors.TopicExistsException: " + own},
		{3, nil, "org.apache.kafka.common.errors.UnknownTopicOrPartitionException: This server does not host this topic-partition."},
		{6, &own, "org.apache.kafka.common.errors.NotLeaderOrFollowerException: " + own},
		{87, nil, "org.apache.kafka.common.InvalidRecordException: This record has failed the validation on broker and hence will be rejected."},
		{-1, nil, "org.apache.kafka.common.errors.UnknownServerException: The server experienced an unexpected error when processing the request."},
		{9999, nil, "org.apache.kafka.common.errors.UnknownServerException: The server experienced an unexpected error when processing the request."},
	} {
		if got := BrokerError(c.code, c.message); got.Error() != c.want {
			t.Errorf("%d: %s, want %s", c.code, got, c.want)
		}
	}
	if BrokerError(0, nil) != nil {
		t.Error("code 0 is an error")
	}
}
