package bench

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

var (
	sickRows     = flag.String("sick-rows", "", "a regular expression for the names of the faults that SickNode runs")
	sickParallel = flag.Int("sick-parallel", 5, "the number of clusters that SickNode runs side by side")
	sickLogs     = flag.String("sick-logs", "", "a directory in which SickNode keeps the logs of nodes and clients")
)

// sickRowVariable holds BROKER/FAULT in a copy of this program that measures one row.
const sickRowVariable = "QUIRE_BENCH_SICK_ROW"

// BenchmarkSickNode prints a table of the longest gap between acknowledged writes, for each fault of one node and each client.
// docs/performance.md has the method.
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
			if broker == "kafka" && os.Getenv("KAFKA_BIN") == "" {
				b.Skip("KAFKA_BIN is not set")
			}
			for b.Loop() {
				fmt.Printf("\n| Fault of one node | %s |\n|---|---|---|---|\n", strings.Join(writerNames, " | "))
				for group := range slices.Chunk(faults, max(*sickParallel, 1)) {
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
	if err := exec.Command("python3", "-c", "import confluent_kafka").Run(); err != nil {
		b.Skip("python3 cannot import confluent_kafka: ", err)
	}
}

// printSickRows starts all clusters before the first fault, so that no start takes CPU time from a measurement.
func printSickRows(b *testing.B, broker string, faults []nodeFault) {
	var rows []*sickRow
	for _, fault := range faults {
		row, err := startSickRow(b, broker+"/"+fault.name)
		if err != nil {
			b.Fatal(err)
		}
		row.err = row.reports.Decode(new(string))
		rows = append(rows, row)
	}
	for _, row := range rows {
		_, err := fmt.Fprintln(row.begin)
		row.err = cmp.Or(row.err, err)
	}
	for i, row := range rows {
		cells, err := row.finish()
		if err != nil {
			b.Errorf("%s: %v", faults[i].name, err)
			cells = slices.Repeat([]string{"Not measured"}, len(writerNames))
		}
		fmt.Printf("| %s | %s |\n", faults[i].title, strings.Join(cells, " | "))
	}
}

// A sickRow is a copy of this program with its own network, mounts and process ids. All that it has started ends with it.
// It reports that it is ready, waits for a line of input, and then reports the cells of its row.
type sickRow struct {
	process *exec.Cmd
	begin   io.Writer
	reports *json.Decoder
	logName string
	err     error
}

func startSickRow(b *testing.B, name string) (*sickRow, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	quire, err := program()
	if err != nil {
		return nil, err
	}
	logs := filepath.Join(cmp.Or(*sickLogs, b.TempDir()), name)
	if err := os.MkdirAll(logs, 0o755); err != nil {
		return nil, err
	}
	output, err := os.Create(filepath.Join(logs, "row.log"))
	if err != nil {
		return nil, err
	}
	defer output.Close()

	process := exec.Command(self, "-test.run=^$", "-test.bench=^BenchmarkSickNode$", "-test.benchtime=1x", "-test.v", "-sick-logs", logs)
	process.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNET, Unshareflags: syscall.CLONE_NEWNS}
	process.Env = append(os.Environ(), sickRowVariable+"="+name, "QUIRE="+quire, "TMPDIR="+b.TempDir(), "GOTMPDIR=",
		// At this rate, a JVM's optimizing compiler would take more CPU time than it saves.
		"JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 -XX:-UsePerfData", "KAFKA_HEAP_OPTS=-Xmx512M")
	begin, err := process.StdinPipe()
	if err != nil {
		return nil, err
	}
	reports, reporter, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer reporter.Close()
	b.Cleanup(func() {
		if err := reports.Close(); err != nil {
			b.Error(err)
		}
	})
	process.Stdout, process.Stderr, process.ExtraFiles = output, output, []*os.File{reporter}
	return &sickRow{process: process, begin: begin, reports: json.NewDecoder(reports), logName: output.Name()}, process.Start()
}

func (r *sickRow) finish() (cells []string, _ error) {
	if r.err == nil {
		r.err = r.reports.Decode(&cells)
	}
	if err := cmp.Or(r.process.Wait(), r.err); err != nil {
		output, readErr := os.ReadFile(r.logName)
		return nil, errors.Join(fmt.Errorf("%w\n%s", err, output), readErr)
	}
	return cells, nil
}
