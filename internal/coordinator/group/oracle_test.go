package group

import (
	"bufio"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// TestKafkaOracle gives the same operations to a Shard and to Kafka's GroupCoordinatorShard. After each, it compares the responses,
// the group's description and its offsets.
func TestKafkaOracle(t *testing.T) {
	kafka, failures := startKafkaShard(t), 0
	plan := seeds.Plan{Default: 300, CI: 300, Long: 300}
	tally := seeds.NewTally(t, oracleBounds)
	for _, seed := range plan.List() {
		if failures == 5 {
			break
		}
		ops := oracleSequence(seed)
		v := kafka.compare(t, ops)
		happened := map[string]bool{metLongSequence: v.steps >= 30}
		for name := range v.exceptions {
			happened[name] = true
		}
		tally.Add(happened)
		if v.report == "" {
			continue
		}
		failures++
		for before := 0; before != len(ops); {
			before = len(ops)
			for i := len(ops) - 1; i > 0; i-- {
				fewer := slices.Delete(slices.Clone(ops), i, i+1)
				if shrunk := kafka.compare(t, fewer); shrunk.report != "" {
					ops, v = fewer[:shrunk.steps+1], shrunk
					i = min(i, len(ops))
				}
			}
		}
		t.Errorf("replay with -first %d -seeds 1. The shrunk sequence:\n%s", seed, v.report)
	}
}

// A kafkaShard is a JVM that runs testdata/GroupOracle.java.
type kafkaShard struct {
	in  io.Writer
	out *bufio.Scanner
}

func startKafkaShard(t *testing.T) kafkaShard {
	libs := os.Getenv("QUIRE_KAFKA_BROKER_LIBS")
	if libs == "" {
		t.Skip("needs a JDK and Kafka's jars: run make test SUITE=oracle")
	}
	java := exec.CommandContext(t.Context(), "java", "-Xmx256M", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=off", "-cp", libs+"/*", "testdata/GroupOracle.java")
	java.Stderr = t.Output()
	in, inErr := java.StdinPipe()
	out, outErr := java.StdoutPipe()
	if err := errors.Join(inErr, outErr, java.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = java.Wait() }) // the end of the test has killed it
	return kafkaShard{in, bufio.NewScanner(out)}
}

// run returns Kafka's line for each step.
func (k kafkaShard) run(t *testing.T, steps []*oracleStep) (lines []string) {
	var commands strings.Builder
	for _, s := range steps {
		fmt.Fprintln(&commands, strings.Join(s.commands, ";"))
	}
	written := make(chan error, 1)
	go func() {
		_, err := io.WriteString(k.in, commands.String())
		written <- err
	}()
	for range steps {
		if !k.out.Scan() {
			t.Fatal("the JVM has ended: ", k.out.Err())
		}
		lines = append(lines, k.out.Text())
	}
	if err := <-written; err != nil {
		t.Fatal(err)
	}
	return lines
}

// A verdict says how many steps were equal, and why the next was not.
type verdict struct {
	steps      int
	report     string // the difference, with the steps up to it
	exceptions map[string]int
}

func (k kafkaShard) compare(t *testing.T, ops []oracleOp) verdict {
	o := runOracleOps(t, ops)
	for i, line := range k.run(t, o.steps) {
		if theirs := o.decode(line); !maps.Equal(o.steps[i].responses, theirs) {
			return verdict{i, o.report(i, theirs), o.exceptions}
		}
	}
	return verdict{len(o.steps), "", o.exceptions}
}

// decode returns the responses in a line from Kafka, by the number of their request.
func (o *oracleRun) decode(line string) map[int]string {
	responses := map[int]string{}
	for field := range strings.FieldsSeq(line) {
		number, body, _ := strings.Cut(field, ":")
		n, err := strconv.Atoi(number)
		o.must(err)
		if code, failed := strings.CutPrefix(body, "!"); failed {
			c, err := strconv.Atoi(code)
			o.must(err)
			responses[n] = outcome(int16(c), "")
			continue
		}
		resp := o.requests[n].ResponseKind()
		raw, err := hex.DecodeString(body)
		o.must(errors.Join(err, resp.ReadFrom(raw)))
		o.hideStaleAssignments(resp)
		responses[n] = o.text(resp)
	}
	return responses
}

// report prints Quire's side of the steps up to the last, and what Kafka answered otherwise in that one.
func (o *oracleRun) report(last int, theirs map[int]string) string {
	var b strings.Builder
	for i, s := range o.steps[:last+1] {
		if len(s.notes) == 0 && i < last {
			continue // it only let time pass
		}
		fmt.Fprintf(&b, "%d. at %v: %s\n", i, s.at, strings.Join(s.notes, "; "))
		for _, n := range slices.Sorted(maps.Keys(s.responses)) {
			if n < s.firstProbe {
				fmt.Fprintf(&b, "      %s: %s\n", kmsg.NameForKey(o.requests[n].Key()), s.responses[n])
			}
		}
	}
	for n, req := range o.requests {
		if ours := o.steps[last].responses[n]; ours != theirs[n] {
			fmt.Fprintf(&b, "%s differs\n", kmsg.NameForKey(req.Key()))
			fmt.Fprintf(&b, "  Quire: %s\n  Kafka: %s\n", cmp.Or(ours, "none"), cmp.Or(theirs[n], "none"))
		}
	}
	return b.String()
}

// outcome is the name of an error, or else the formatted text.
func outcome(code int16, format string, args ...any) string {
	if code != 0 {
		return kerr.TypedErrorForCode(code).Message
	}
	return fmt.Sprintf(format, args...)
}

// text is what the oracle compares of a response.
func (o *oracleRun) text(response kmsg.Response) string {
	var items []string
	add := func(format string, args ...any) { items = append(items, fmt.Sprintf(format, args...)) }
	list := func() []string { return slices.Sorted(slices.Values(items)) }
	switch r := response.(type) {
	case *kmsg.JoinGroupResponse:
		for _, m := range r.Members {
			add("%s", o.names[m.MemberID])
		}
		return outcome(r.ErrorCode, "%s at %d, leader %q of %v, skip %v",
			o.names[r.MemberID], r.Generation, o.names[r.LeaderID], list(), r.SkipAssignment)
	case *kmsg.SyncGroupResponse:
		return outcome(r.ErrorCode, "%v", o.classicAssignment(r.MemberAssignment))
	case *kmsg.HeartbeatResponse:
		return outcome(r.ErrorCode, "ok")
	case *kmsg.LeaveGroupResponse:
		if r.ErrorCode != 0 {
			return outcome(r.ErrorCode, "")
		}
		return outcome(r.Members[0].ErrorCode, "ok")
	case *kmsg.ConsumerGroupHeartbeatResponse:
		if r.Assignment == nil {
			return outcome(r.ErrorCode, "epoch %d", r.MemberEpoch)
		}
		return outcome(r.ErrorCode, "epoch %d, %v", r.MemberEpoch, o.consumerAssignment(r.Assignment))
	case *kmsg.OffsetCommitResponse:
		return outcome(r.Topics[0].Partitions[0].ErrorCode, "ok")
	case *kmsg.TxnOffsetCommitResponse:
		return outcome(r.Topics[0].Partitions[0].ErrorCode, "ok")
	case *kmsg.OffsetDeleteResponse:
		if r.ErrorCode != 0 {
			return outcome(r.ErrorCode, "")
		}
		return outcome(r.Topics[0].Partitions[0].ErrorCode, "ok")
	case *kmsg.DeleteGroupsResponse:
		return outcome(r.Groups[0].ErrorCode, "ok")
	case *kmsg.OffsetFetchResponse:
		for _, t := range r.Groups[0].Topics {
			for _, p := range t.Partitions {
				add("%s-%d=%d", t.Topic, p.Partition, p.Offset)
			}
		}
		return outcome(r.Groups[0].ErrorCode, "%v", list())
	case *kmsg.DescribeGroupsResponse:
		g := r.Groups[0]
		for _, m := range g.Members {
			add("%s has %v", o.names[m.MemberID], o.classicAssignment(m.MemberAssignment))
		}
		return outcome(g.ErrorCode, "%s %q %q %v", g.State, g.ProtocolType, g.Protocol, list())
	case *kmsg.ConsumerGroupDescribeResponse:
		g := r.Groups[0]
		for _, m := range g.Members {
			add("(%s type %d at %d reads %v, has %v, target %v)", cmp.Or(o.names[m.MemberID], m.MemberID), m.MemberType, m.MemberEpoch,
				describedSubscription(m), describedAssignment(m.Assignment), describedAssignment(m.TargetAssignment))
		}
		return outcome(g.ErrorCode, "%s at %d, assigned at %d %v", g.State, g.Epoch, g.AssignmentEpoch, list())
	}
	panic(fmt.Sprintf("no text for %T", response))
}

// partitions are sorted partition numbers by topic. The topic is the name that topicID made its id from, or its name.
type partitions map[string][]int32

func (p partitions) add(topic string, numbers ...int32) {
	if len(numbers) > 0 {
		p[topic] = slices.Sorted(slices.Values(append(numbers, p[topic]...)))
	}
}

func (o *oracleRun) subscription(raw []byte) []string {
	s, _, err := kmeta.ReadSubscription(raw)
	o.must(err)
	return s.Topics
}

// describedSubscription is a member's pattern, or else its topics. On Kafka's side the pattern is among the topics.
func describedSubscription(m kmsg.ConsumerGroupDescribeResponseGroupMember) []string {
	for _, s := range append(m.SubscribedTopics, core.Text(m.SubscribedTopicRegex)) {
		if strings.Contains(s, "|") {
			return []string{s}
		}
	}
	return slices.Sorted(slices.Values(m.SubscribedTopics))
}

func (o *oracleRun) classicAssignment(raw []byte) partitions {
	out := partitions{}
	if len(raw) == 0 {
		return out
	}
	a, _, err := kmeta.ReadAssignment(raw)
	o.must(err)
	for _, t := range a.AssignedPartitions {
		out.add(t.Topic, t.Partitions...)
	}
	return out
}

func (o *oracleRun) consumerAssignment(a *kmsg.ConsumerGroupHeartbeatResponseAssignment) partitions {
	out := partitions{}
	for _, t := range a.Topics {
		out.add(o.topicLabels[t.TopicID], t.Partitions...)
	}
	return out
}

func describedAssignment(a kmsg.Assignment) partitions {
	out := partitions{}
	for _, t := range a.TopicPartitions {
		out.add(t.Topic, t.Partitions...)
	}
	return out
}
