package cluster

import (
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/command"
)

// powerCutTopicsShown bounds the topics that the line about a power cut names.
const powerCutTopicsShown = 3

// describePowerCut returns one line.
func describePowerCut(r admin.PowerCutReport) string {
	unknown := strings.Join(r.Unknown, "; ")
	switch r.Loses {
	case admin.LosesNothing:
		if r.NewTopicsAtRisk {
			return "A power cut of all nodes loses nothing acknowledged, but new topics need flush.messages=1."
		}
		return "A power cut of all nodes loses nothing acknowledged."
	case admin.LosesRecords:
		line := fmt.Sprintf("A power cut of all nodes may lose acknowledged records of %s: flush.messages is not 1 on %s.",
			describeTopics(r.Topics, r.TopicCount), describeBrokers(r.Brokers))
		if unknown != "" {
			line += " The rest is unknown: " + unknown + "."
		}
		return line
	}
	return "What a power cut of all nodes loses is unknown: " + unknown + "."
}

// describeTopics names the first of count topics.
func describeTopics(names []string, count int) string {
	shown := names[:min(len(names), powerCutTopicsShown)]
	text := strings.Join(shown, ", ")
	if more := count - len(shown); more > 0 {
		text += " and " + command.Count(int64(more), "more topic")
	}
	return text
}

func describeBrokers(ids []int32) string {
	if len(ids) == 1 {
		return fmt.Sprint("broker ", ids[0])
	}
	return "brokers " + command.JoinIDs(ids, ", ")
}
