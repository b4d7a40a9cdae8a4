package scoreboard

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// reassignThrottled gives twelve partitions a third replica, at 40% of the cards' rate.
func (c *cluster) reassignThrottled() {
	const partitions, throttle = 12, cardMegabits * 1_000_000 / 8 * 2 / 5
	first, second, target := c.nodes[1].id, c.nodes[2].id, c.nodes[0].id
	assignment := slices.Repeat([]string{fmt.Sprintf("%d:%d", first, second)}, partitions)
	c.Run(c.binary, "kafka-topics", "--bootstrap-server", c.brokers[0], "--create", "--topic", "backlog",
		"--replica-assignment", strings.Join(assignment, ","))
	c.writeBacklog(partitions)
	var moves []string
	for n := range partitions {
		moves = append(moves, fmt.Sprintf(`{"topic": "backlog", "partition": %d, "replicas": [%d, %d, %d]}`, n, first, second, target))
	}
	plan := filepath.Join(c.tb.TempDir(), "plan.json")
	c.Must(os.WriteFile(plan, fmt.Appendf(nil, `{"version": 1, "partitions": [%s]}`, strings.Join(moves, ",")), 0o600))
	c.onAll(limitLink, cardMegabits)
	c.Run(c.binary, "kafka-reassign-partitions", "--bootstrap-server", c.brokers[0], "--execute", "--reassignment-json-file", plan,
		"--throttle", fmt.Sprint(throttle))
}
