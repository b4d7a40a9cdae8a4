package bench

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
)

var (
	sickRows     = flag.String("sick-rows", "", "a regular expression for the names of the faults that SickNode runs")
	sickParallel = flag.Int("sick-parallel", 5, "the number of Quire clusters that SickNode runs side by side")
	sickLogs     = flag.String("sick-logs", "", "a directory in which SickNode keeps the logs of nodes and clients")
)

// sickRowVariable holds BROKER/FAULT in a copy of this program that measures one row.
const sickRowVariable = "QUIRE_BENCH_SICK_ROW"

// BenchmarkSickNode prints a table of the longest gap between acknowledged writes, for each fault of one node and each client.
// docs/contributors/benchmarks.md has the method.
func BenchmarkSickNode(b *testing.B) {
	if broker, name, ok := strings.Cut(os.Getenv(sickRowVariable), "/"); ok {
		index := slices.IndexFunc(nodeFaults, func(f nodeFault) bool { return f.name == name })
		measureSickRow(b, broker, nodeFaults[index])
		return
	}
	skipWithoutFaultTools(b)
	wanted, err := regexp.Compile(*sickRows)
	if err != nil {
		b.Fatal(err)
	}
	faults := slices.DeleteFunc(slices.Clone(nodeFaults), func(f nodeFault) bool { return !wanted.MatchString(f.name) })
	for _, broker := range []string{"quire", "kafka"} {
		b.Run(broker, func(b *testing.B) {
			parallel := max(*sickParallel, 1)
			if broker == "kafka" {
				if os.Getenv("KAFKA_BIN") == "" {
					b.Skip("KAFKA_BIN is not set")
				}
				parallel = 1 // the JVMs of several clusters would wait for a CPU
			}
			for b.Loop() {
				fmt.Printf("\n| Fault | %s |\n|---|%s\n", strings.Join(writerNames, " | "), strings.Repeat("---|", len(writerNames)))
				for group := range slices.Chunk(faults, parallel) {
					printSickRows(b, broker, group)
				}
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

func skipWithoutFaultTools(b *testing.B) {
	if os.Geteuid() != 0 {
		b.Skip("the faults need root")
	}
	newJavaClients(b).skipWithoutJars(b)
	for _, tool := range []string{"ip", "nft", "strace", "mkfs.ext4", "fsfreeze", "java"} {
		if _, err := exec.LookPath(tool); err != nil {
			b.Skip(err)
		}
	}
	skipWithoutLibrdkafka(b)
}

// printSickRows starts all clusters before the first fault, so that no start takes CPU time from a measurement.
func printSickRows(b *testing.B, broker string, faults []nodeFault) {
	quire, err := program()
	must.Succeed(b, err)
	classPath, err := rig.CompileJava(b, javaClassPath())
	must.Succeed(b, err)
	var rows []*rig.Sandbox
	for _, fault := range faults {
		name := broker + "/" + fault.name
		env := []string{sickRowVariable + "=" + name, "QUIRE=" + quire, "KAFKA_HEAP_OPTS=-Xmx512M", classPath}
		logs := filepath.Join(cmp.Or(*sickLogs, b.TempDir()), name)
		row := rig.StartSandbox(b, logs, env, "-test.run=^$", "-test.bench=^BenchmarkSickNode$", "-test.benchtime=1x")
		row.Receive(new(string))
		rows = append(rows, row)
	}
	for _, row := range rows {
		row.Send("begin")
	}
	for i, row := range rows {
		var cells []string
		row.Receive(&cells)
		if err := row.Wait(); err != nil {
			b.Errorf("%s: %v", faults[i].name, err)
			cells = slices.Repeat([]string{"Not measured"}, len(writerNames))
		}
		fmt.Printf("| %s | %s |\n", faults[i].title, strings.Join(cells, " | "))
	}
}
