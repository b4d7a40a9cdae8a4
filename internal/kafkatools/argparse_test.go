package kafkatools

import (
	"bytes"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/argparse"
	"github.com/quire-log/quire/internal/kafkatools/perf"
	"github.com/quire-log/quire/internal/kafkatools/storage"
)

// The complaints were seen from Kafka's tools; the usage before them is left out here.
func TestArgErrors(t *testing.T) {
	const enough = " --topic t --num-records 1 --throughput -1 --record-size 1"
	for _, c := range []struct {
		parser *argparse.Parser
		args   string
		want   string
	}{
		{storage.Parser(), "", "kafka-storage: error: too few arguments\n"},
		{storage.Parser(), "frobnicate", "kafka-storage: error: invalid  choice:  'frobnicate'  (choose  from 'info',\n'format', 'version-mapping', 'feature-dependencies', 'random-uuid')\n"},
		{storage.Parser(), "format", "kafka-storage: error: argument --cluster-id/-t is required\n"},
		{storage.Parser(), "form", "kafka-storage: error: argument --cluster-id/-t is required\n"},
		{storage.Parser(), "info --conf", "kafka-storage: error: argument --config/-c: expected one argument\n"},
		{storage.Parser(), "info --config a extra words", "kafka-storage: error: unrecognized arguments: 'extra words'\n"},
		{storage.Parser(), "info --config a --frob", "kafka-storage: error: unrecognized arguments: '--frob'\n"},
		{storage.Parser(), "format --standalone --no-initial-controllers", "kafka-storage: error:  argument  --no-initial-controllers/-N:  not  allowed\nwith argument --standalone/-s\n"},
		{storage.Parser(), "format --ignore-formatted=x -c a", "kafka-storage:  error:  argument   --ignore-formatted/-g:  ignore  implicit\nargument 'x'\n"},
		{storage.Parser(), "format --initial", "kafka-storage:  error:  argument   --initial-controllers/-I:  expected  one\nargument\n"},
		{perf.ProducerParser(), "--frob", "kafka-producer-perf-test: error: unrecognized arguments: '--frob'\n"},
		{perf.ProducerParser(), "--num-records 10 --record-size 10 --throughput -1", "kafka-producer-perf-test: error: argument --topic is required\n"},
		{perf.ProducerParser(), "--topic t --num-records 1 --throughput -1", "kafka-producer-perf-test: error:  one  of  the  arguments  --record-size --\npayload-file --payload-monotonic is required\n"},
		{perf.ProducerParser(), "--num-records many", "kafka-producer-perf-test: error: argument --num-records:  could not convert\n'many' to Long (For input string: \"many\")\n"},
		{perf.ProducerParser(), "--payload-monotonic" + enough, "kafka-producer-perf-test: error: argument  --record-size:  not allowed with\nargument --payload-monotonic\n"},
	} {
		values, err := c.parser.Parse(strings.Fields(c.args))
		if err == nil {
			t.Errorf("%s: no complaint, but %v", c.args, values)
			continue
		}
		var out, complaint bytes.Buffer
		if code := argparse.PrintError(command.Env{Stdout: &out, Stderr: &complaint}, err, 0); code != 1 || out.Len() > 0 {
			t.Errorf("%s: code %d, output %q", c.args, code, out.String())
		}
		_, got, _ := strings.Cut(complaint.String(), "\nkafka-")
		if "kafka-"+got != c.want {
			t.Errorf("%q\n got %q\nwant %q", c.args, "kafka-"+got, c.want)
		}
	}
}

func TestArgValues(t *testing.T) {
	values, err := perf.ProducerParser().Parse(strings.Fields("--topic t --num-rec 10 --throughput -1 --record-size=5 --command-property a=b c=d --command-property e=f --print-metrics"))
	if err != nil {
		t.Fatal(err)
	}
	got := map[string][]string{}
	for _, name := range []string{"topic", "num-records", "throughput", "record-size", "command-property", "print-metrics", "reporting-interval", "payload-file"} {
		got[name] = values.All(name)
	}
	want := map[string][]string{"topic": {"t"}, "num-records": {"10"}, "throughput": {"-1"}, "record-size": {"5"}, "command-property": {"a=b", "c=d", "e=f"},
		"print-metrics": {"true"}, "reporting-interval": {"5000"}, "payload-file": nil}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("values (-want +got):\n%s", diff)
	}
	if n, ok := values.Number("num-records"); n != 10 || !ok {
		t.Errorf("num-records = %d, %t", n, ok)
	}
	if values.Has("reporting-interval") || !values.Has("topic") {
		t.Errorf("has is wrong about defaults")
	}
	short, err := storage.Parser().Parse(strings.Fields("format -gc file -tX"))
	if err != nil {
		t.Fatal(err)
	}
	if short.Command != "format" || short.Text("config") != "file" || short.Text("cluster-id") != "X" || !short.Has("ignore-formatted") {
		t.Errorf("short flags: %+v", short)
	}
}

func TestArgCommandAlike(t *testing.T) {
	_, err := storage.Parser().Parse([]string{"formt"})
	var complaint bytes.Buffer
	argparse.PrintError(command.Env{Stderr: &complaint}, err, 0)
	if !strings.HasSuffix(complaint.String(), "\nDid you mean:\n\tformat\n") {
		t.Errorf("%q names no likely command", complaint.String())
	}
}
