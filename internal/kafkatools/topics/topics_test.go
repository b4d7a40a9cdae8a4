package topics

import (
	"testing"

	"github.com/quire-log/quire/internal/client"
)

func TestOffsetFile(t *testing.T) {
	rows, err := parseOffsetFile([]byte(`{"partitions": [{"topic": "a", "partition": 1, "offset": 9223372036854775807}], "version": 1}`))
	if err != nil || len(rows) != 1 || rows[0] != (client.PartitionOffset{TopicPartition: client.TopicPartition{Topic: "a", Partition: 1}, Offset: 9223372036854775807}) {
		t.Errorf("rows %v, error %v", rows, err)
	}
	for text, want := range map[string]string{
		"this": "org.apache.kafka.tools.AdminOperationException: The input string is not a valid JSON",
		"{}":   "org.apache.kafka.tools.AdminOperationException: Missing partitions field",
		`{"partitions":[{"topic":"a","partition":0}]}`:                                                   "com.fasterxml.jackson.databind.JsonMappingException: No such field exists: `offset`",
		`{"partitions":[{"topic":"a","partition":0,"offset":1},{"topic":"a","partition":0,"offset":1}]}`: "org.apache.kafka.tools.AdminCommandFailedException: Offset json file contains duplicate topic partitions: a-0",
		`{"partitions":[],"version":2}`:                                                                  "org.apache.kafka.tools.AdminOperationException: Not supported version field value 2",
		`{"partitions":[{"topic":"a","partition":99999999999,"offset":1}]}`:                              "com.fasterxml.jackson.databind.JsonMappingException: Expected `Integer` value, received 99999999999",
	} {
		if _, err := parseOffsetFile([]byte(text)); err == nil || err.Error() != want {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

func TestTopicFilter(t *testing.T) {
	for _, c := range []struct {
		pattern, topic string
		want           bool
	}{
		{"a", "a", true}, {"a", "ab", false}, {"a,b", "b", true}, {"a.*", "abc", true}, {` "a|b" `, "b", true}, {"", "a", false},
	} {
		f, err := newTopicFilter(c.pattern)
		if err != nil {
			t.Fatal(err)
		}
		if f.allows(c.topic) != c.want {
			t.Errorf("%q allows %s: %t", c.pattern, c.topic, !c.want)
		}
	}
	if _, err := newTopicFilter("a("); err == nil || err.Error() != "java.lang.RuntimeException: a( is an invalid regex." {
		t.Errorf("a(: %v", err)
	}
}
