package cli_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/quiretest"
)

func sortedLines(text string) []string { return slices.Sorted(strings.Lines(text)) }

func TestAWindowOfTimeHasExactlyItsRecords(t *testing.T) {
	u, _ := newUser(t)
	const seconds = 40
	random, first := rand.New(rand.NewPCG(1, 2)), time.Now().Add(-time.Hour).Truncate(time.Second)
	at := func(second int) time.Time { return first.Add(time.Duration(second) * time.Second) }
	var bySecond [seconds][]string
	for _, topic := range []string{"a", "b"} {
		u.run("topic create -p 3 -c segment.ms=1 -c index.interval.bytes=1 "+topic, 0, "")
		for batch := range 8 {
			var lines strings.Builder
			for i := range 12 {
				second, value := random.IntN(seconds), fmt.Sprint(batch, "-", i)
				fmt.Fprintf(&lines, `{"partition":%d,"timestamp":%d,"value":%q}`+"\n", random.IntN(3), at(second).UnixMilli(), value)
				bySecond[second] = append(bySecond[second], topic+"\t"+value+"\n")
			}
			u.pipe(lines.String(), "produce --json --keep-partitions "+topic, 0, "")
		}
	}
	check := func(flags string, from, until int) {
		t.Helper()
		want := slices.Sorted(slices.Values(slices.Concat(bySecond[from:until]...)))
		if got := sortedLines(u.run("consume a b a --show topic,value "+flags, 0, "")); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", flags, got, want)
		}
	}
	position := func(second int) string { return at(second).UTC().Format(time.RFC3339) }
	for range 10 {
		from := random.IntN(seconds)
		until := from + random.IntN(seconds-from+1)
		check("--from "+position(from)+" --until "+position(until), from, until)
		check(fmt.Sprint("--from ", at(from).UnixMilli()), from, seconds)
		check("--until "+position(until), 0, until)
	}
	check(fmt.Sprint("--follow --from ", position(30), " --count ", len(slices.Concat(bySecond[30:]...))), 30, seconds)
}

func TestConsumeSeveralTopics(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("a", 2), quiretest.WithTopic("b", 1), quiretest.WithTopic("empty", 1),
		quiretest.With("group.initial.rebalance.delay.ms", "0"))
	u.pipe("1\n2\n", "produce a -p 1", 0, "")
	u.pipe("3\n4\n", "produce b", 0, "")
	for flags, want := range map[string]string{"": "1\n2\n3\n4\n", "--from -1": "2\n4\n", "-p 0": "3\n4\n", "-g g -n 4": "1\n2\n3\n4\n"} {
		if got := strings.Join(sortedLines(u.run("consume a empty b "+flags, 0, "")), ""); got != want {
			t.Errorf("%s: got %q, want %q", flags, got, want)
		}
	}
	if out := u.run("consume a bb", 1, `no such topic "bb"`); out != "" {
		t.Errorf("printed %q before it had checked all topics", out)
	}
	u.run("consume a b --format float -p 0", 0, "the value at offset 0 of partition 0 of b is not decoded")
	u.atTerminal("", "consume b empty --from 9", 0, "0 records in b: 9 is beyond the last offset, 1.\n0 records in empty: nothing was")
}
