package cli_test

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// atTerminal runs a command for a person who types an answer, and checks that the output has want.
func (u user) atTerminal(answer, line string, code int, want string) {
	u.Helper()
	var out strings.Builder
	env := command.Env{Stdin: strings.NewReader(answer), Stdout: &out, Stderr: &out, Terminal: true}
	if got := cli.Run(env, strings.Fields(line+" "+u.flags)); got != code || !strings.Contains(out.String(), want) {
		u.Errorf("%s: code %d, want %d and %q in:\n%s", line, got, code, want, &out)
	}
}

func TestConsumeFilters(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 1))
	u.pipe(`{"key":"user-4","value":"{\"status\":\"PAID\"}","headers":[{"key":"source","value":"shop"}]}
{"key":"user-42","value":"{\"status\":\"OPEN\"}","headers":[{"key":"source","value":"shopping"}]}
{"keyBase64":"AAAAAAAAACo=","value":"{\"status\":\"OPEN\"}"}
{"value":null}`, "produce t --json", 0, "")
	for filter, offsets := range map[string]string{
		"--key user-4": "0\n", "--key USER-4": "", "--key USER-4 -i": "0\n", "-k user-4 -k user-42": "0\n1\n",
		"--key 42": "2\n", "--key=": "",
		"--key-contains user": "0\n1\n", "--value-contains open -i": "1\n2\n", "--value-contains OPEN --key-contains user -n 1": "1\n",
		"--header source": "0\n1\n", "--header source=shop": "0\n", "-H source -H other": "",
	} {
		u.prints("consume t --show offset "+filter, offsets)
	}
	u.run("consume t --value-contains=", command.ExitUsage, "--value-contains is empty")
	u.run("consume t --where stauts!=PAID", 0, "None of the 3 records has a field stauts; did you mean status?")
	u.run("consume t --where stauts=PAID --follow --timeout 1s", 1, "did you mean status?...no record arrived for 1s")
}

func TestTimestampsAsPositions(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 1))
	u.run("topic config t retention.ms=-1", 0, "")
	for i, value := range []string{"a", "b", "c"} {
		u.pipe(fmt.Sprintf(`{"value":%q,"timestamp":%d}`, value, 1577836800000+1000*int64(i)), "produce t --json", 0, "")
	}
	u.prints("consume t --from 1577836801000", "b\nc\n")
	u.prints("consume t --from 1577836800500 --until 1577836802000", "b\n")
	u.run("consume t --from 1577836800", 0, "Warning: --from 1577836800 is an offset...(for a time, write 2020-01-01T00:00:00Z)")
	u.run("consume t --from 1577836800 --follow --timeout 1s", 1, "Warning: --from 1577836800...no record arrived for 1s")
	u.run("consume t --until 1577836800", 0, "Warning: --until 1577836800 is an offset")
	for _, noLimit := range []string{"1500000000", "2000000000", "2147483647", "1000000000000", "9999999999999"} {
		u.run("consume t --from 1 --until "+noLimit, 0, "b\nc\n")
	}
}

func TestEmptyResultsAndLikelyMistakesAreExplained(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 1))
	u.atTerminal("", "consume t", 0, "0 records: nothing was written there yet")
	u.pipe("a:1\rb:2\r", "produce t -K :", 0, "Warning: line 1 contains a carriage return...Wrote 1 record")
	u.atTerminal("a\r\nb\r\n", "produce t", 0, "Wrote 2 records")
	u.atTerminal("", "consume t --from 99", 0, "beyond the last offset, 2")
	u.run("group reset --group g --topic t --to-datetime 2999-01-01", 0, "t-0 has no record at that time or later")
	u.atTerminal("", "consume t --from 2020-01-31 --until 2019-01-01", 0, "--from is after --until")
	u.atTerminal("", "consume t --key nobody", 0, "0 records, of 3 that were read")
	u.pipe(`{"value":"v","timestamp":1767225600}`, "produce t --json", 1, "timestamps are in milliseconds, so 1767225600 is 1970-01-21")
	u.run("topic create t2 6 3", command.ExitUsage, "write --partitions 6 --replication-factor 3")
}

func TestTrim(t *testing.T) {
	u, address := newUser(t, quiretest.WithTopic("t", 2, "retention.ms=-1"), quiretest.WithTopic("table", 1, "cleanup.policy=compact"))
	// The timestamps are in 2020, 2021 and 2022.
	const records = `{"key":"k","value":"a","timestamp":1590000000000}
{"key":"k","value":"b","timestamp":1620000000000}
{"key":"k","value":"c","timestamp":1650000000000}`
	for _, to := range []string{"t -p 0", "t -p 1", "table"} {
		u.pipe(records, "produce --json "+to, 0, "")
	}
	u.run("topic trim t --before 2021-01-01", 1, "\n0 0 1 3 1\n1 0 1 3 1\n...Delete up to 2 records of t from "+address+"?...--yes")
	u.run("topic trim t --before end --dry-run --yes", 0, "would delete all records (up to 6)")
	u.atTerminal("n\n", "topic trim t --before 1", 1, "cancelled")
	u.run("topic trim t --before 1620000000000 --yes", 1, "beyond the end of partition 0, which is 3 (for a time")
	u.prints("consume t -p 0", "a\nb\nc\n")
	u.atTerminal("y\n", "topic trim t --before 2021-01-01", 0, "Deleted up to 2 records")
	u.run("topic trim t --before 1 --yes", 0, "No record is before")
	u.run("topic trim t --before 2 -p 1 --yes --json", 0, `"newStartOffset": 2,..."applied": true`)
	u.prints("consume t -p 0", "b\nc\n")
	u.prints("consume t -p 1", "c\n")
	u.run("topic trim table --before end --yes", 1, "cleanup.policy must include delete")
	u.run("topic trim t", command.ExitUsage, "expected --before")
}

func TestQuotas(t *testing.T) {
	u, _ := newUser(t)
	u.run("quota set --all-users --produce 10", 1, "All users: 10 B/s...--yes")
	u.run("quota set --user shop --produce 10 --dry-run", 0, "Nothing was changed")
	u.prints("quota list --json", "[]\n")
	u.run("quota set --all-users --produce 1MiB/s --yes", 0, "Set 1 quota.")
	u.run("quota set --user shop --all-clients --consume 2MiB --request-time 50%", 0, "Set 2 quotas.")
	u.run("quota set --ip 192.0.2.7 --connections 10", 0, "")
	u.run("quota list", 0, "All users 1.0 MiB/s - - - -\nIP address 192.0.2.7 - - - - 10/s\nUser shop, all clients - 2.0 MiB/s 50% - -\n")
	u.run("quota delete --user shop --yes", 1, "no such quota")
	u.run("quota delete --all-users", 1, "Delete 1 quota...--yes")
	u.run("quota delete --user shop --all-clients --consume --yes", 0, "Deleted 1 quota.")
	u.run("quota delete --all-users --yes", 0, "Deleted 1 quota.")
	u.run("quota list", 0, "CONNECTIONS\nIP address 192.0.2.7 - - - - 10/s\nUser shop, all clients - - 50% - -\n")
	for line, want := range map[string]string{
		"--produce 1MiB": "expected --user", "--user a": "expected a limit", "--user= --produce 1": "--user is empty",
		"--user a --produce 1,5MB": "not a size", "--user a --connections 1": "only for --ip", "--user * --produce 1": "--all-users",
		"--user a --all-users --produce 1": "either", "--user a --all-ips --connections 1": "cannot be combined",
	} {
		u.run("quota set "+line, command.ExitUsage, want)
	}
}

func TestGroupResetAsksLikeOtherCommands(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 1))
	u.pipe("a\nb\n", "produce t", 0, "")
	const reset = "group reset --group g --topic t "
	u.run(reset+"--to-offset 1 --json", 0, `"committed": null,..."applied": false`)
	u.atTerminal("n\n", reset+"--to-offset 1", 1, "Reset 1 partition of group g on ")
	u.run(reset+"--to-offset 1 --yes --dry-run", 0, "Nothing was changed")
	u.prints("group list --json", "[]\n")
	u.atTerminal("y\n", reset+"--to-offset 1", 0, "Done")
	if out := u.run(reset+"--to-earliest --yes --json", 0, `"committed": 1,..."applied": true`); !strings.HasPrefix(out, "{") {
		t.Errorf("standard output is not only JSON:\n%s", out)
	}
	u.run("group list --json", 0, `"memberCount": 0,..."lag": 2,`)
}

func TestWaitsEndAtTheTimeout(t *testing.T) {
	var faults quiretest.Faults
	u, _ := newUser(t, quiretest.WithTopic("t", 1), quiretest.WithFaults(&faults))
	u.pipe("a\n", "produce t", 0, "")
	faults.Inject(quiretest.Fault{API: kmsg.Fetch, Err: kerr.NotLeaderForPartition})
	u.run("consume t --timeout 1s", 1, "gave no records for 1s")
	u.run("topic list --timeout 0s", 1, "--timeout must be above 0")

	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must.Succeed(t, err)
	defer silent.Close()
	user{t, "--timeout 100ms --bootstrap-server " + silent.Addr().String()}.run("group lag", 1, "did not answer within 100ms")
}
