package topics

import (
	"regexp"
	"strings"

	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

// isInternal reports whether a topic is one that Kafka keeps for itself.
func isInternal(topic string) bool {
	return topic == "__consumer_offsets" || topic == "__transaction_state" || topic == "__share_group_state"
}

// topicFilter matches whole topic names with a regular expression in Java's syntax; commas separate alternatives.
type topicFilter struct{ re *regexp.Regexp }

func newTopicFilter(raw string) (*topicFilter, error) {
	pattern := strings.ReplaceAll(strings.ReplaceAll(strings.TrimSpace(raw), ",", "|"), " ", "")
	pattern = strings.Trim(pattern, `"'`)
	re, err := javacompat.CompilePattern(pattern)
	if err != nil {
		return nil, javacompat.Throw("java.lang.RuntimeException", pattern+" is an invalid regex.")
	}
	return &topicFilter{re}, nil
}

func (f *topicFilter) allows(topic string) bool { return f.re.MatchString(topic) }
