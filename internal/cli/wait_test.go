package cli_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/quiretest"
)

const recordOf2020 = `{"value": "old", "timestamp": 1577836800000}`

func TestExplainRetentionWaitsForTheCheck(t *testing.T) {
	u, _ := newUser(t, quiretest.With("log.initial.task.delay.ms", "3600000"))
	u.run("topic create whole --retention 1d", 0, "")
	u.run("topic create exact --retention 1d -c retention.exact=true", 0, "")
	u.run("explain retention whole --wait", 0, "whole-0: log start offset 0")
	u.pipe(recordOf2020, "produce whole --json --timestamps keep", 0, "")
	u.pipe(recordOf2020+"\n"+`{"value": "new"}`, "produce exact --json --timestamps keep", 0, "")
	u.run("explain retention whole --wait --timeout 1ms", 1, "log start offset 0...whole-0 still waits for a retention check")
	u.run("explain retention exact-0 --wait --timeout 1ms", 1, "exact-0 still waits for a retention check")
	u.run("explain retention missing --wait", 1, "missing")
	u.run("explain leader whole --wait", 2, "--wait is only for retention")
	u.run("explain retention whole --timeout 1m", 0, "log start offset 0")
}

func TestExplainRetentionWaitsForAHold(t *testing.T) {
	u, _ := newUser(t, quiretest.With("log.initial.task.delay.ms", "0"), quiretest.With("log.retention.check.interval.ms", "100"))
	u.run("topic create t --retention 1d -c retention.hold.groups=g -c retention.hold.max.bytes=1GiB", 0, "")
	u.pipe(recordOf2020, "produce t --json --timestamps keep", 0, "")
	u.run("explain retention t --wait --timeout 1ms", 1, "t-0 still holds records for a group")
	u.prints("consume t -g g -n 1", "old\n")
	u.run("explain retention t --wait --timeout 1m", 0, "t-0: log start offset 1")
}

func TestStatusWaitsForAMoveBetweenLogDirectories(t *testing.T) {
	first, second := filepath.Join(t.TempDir(), "1"), filepath.Join(t.TempDir(), "2")
	u, _ := newUser(t, quiretest.OnDisk(t.TempDir()), quiretest.With("log.dirs", first+","+second))
	u.run("topic create t", 0, "")
	u.pipe(strings.Repeat(strings.Repeat("x", 500_000)+"\n", 8), "produce t", 0, "")
	target := second
	if found, _ := filepath.Glob(filepath.Join(second, "t-0")); len(found) > 0 {
		target = first
	}
	plan := fmt.Sprintf(`{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1],"log_dirs":[%q]}]}`, target)
	move := "kafka-reassign-partitions --reassignment-json-file " + clitest.File(t, "plan.json", plan)
	u.run(move+" --execute --replica-alter-log-dirs-throttle 1000", 0, "")
	u.run("cluster status --wait --timeout 1ms", 1, "broker 1 is moving t-0 to "+target)
	u.run(move+" --execute --additional --replica-alter-log-dirs-throttle 1000000000", 0, "")
	u.run("cluster status --wait --timeout 1m", 0, "")
	u.run(move+" --verify", 0, "Reassignment of replica t-0-1 completed successfully.")
}
