// Command compare lists how Quire's API versions, record definitions, settings and feature levels differ from those in the jars of
// an Apache Kafka release. It runs in the root of the repository, and exits with 1 if the manual does not name a difference.
package main

import (
	"fmt"
	"log"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
)

// page names the known differences, in the first column of the table below heading.
const page, heading = "docs/reference/differences-from-kafka.md", "## Definitions\n"

// facts maps a subject, such as "setting topic retention.ms", to its definition.
type facts map[string]string

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: compare DIRECTORY_OF_KAFKA_JARS")
	}
	kafka, err := kafkaFacts(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	quire, err := quireFacts()
	if err != nil {
		log.Fatal(err)
	}
	manual, err := os.ReadFile(page)
	if err != nil {
		log.Fatal(err)
	}
	unknown, known := differences(kafka, quire, documented(string(manual)))
	for _, line := range unknown {
		fmt.Println(line)
	}
	fmt.Printf("%d definitions of Kafka compared. Differences: %d named in %s, %d others.\n", len(kafka), known, page, len(unknown))
	if len(unknown) > 0 {
		os.Exit(1)
	}
}

// addOutput runs a command that prints a subject, a tab and a definition on each line.
func (f facts) addOutput(name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%v: %w", cmd, err)
	}
	for line := range strings.Lines(string(out)) {
		subject, definition, ok := strings.Cut(strings.TrimRight(line, "\r\n"), "\t")
		if !ok {
			return fmt.Errorf("%v printed %q", cmd, line)
		}
		f[subject] = definition
	}
	return nil
}

// documented returns the subjects that the manual names. A * in one matches any text.
func documented(manual string) (patterns []string) {
	_, section, _ := strings.Cut(strings.ReplaceAll(manual, "\r\n", "\n"), heading)
	section, _, _ = strings.Cut(section, "\n## ")
	for _, cell := range regexp.MustCompile(`(?m)^\|[^|]*`).FindAllString(section, -1) {
		for _, code := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(cell, -1) {
			patterns = append(patterns, code[1])
		}
	}
	return patterns
}

// differences returns a line for each difference that no pattern names, and the number of the others.
// The fields of a record that one side lacks are not listed.
func differences(kafka, quire facts, patterns []string) (unknown []string, known int) {
	all := maps.Clone(kafka)
	maps.Copy(all, quire)
	for _, subject := range slices.Sorted(maps.Keys(all)) {
		theirs, ours := kafka[subject], quire[subject]
		record, _, isField := strings.Cut(subject, ".")
		switch {
		case theirs == ours:
		case isField && strings.HasPrefix(subject, "record ") && (kafka[record] == "" || quire[record] == ""):
		case slices.ContainsFunc(patterns, func(p string) bool { ok, _ := path.Match(p, subject); return ok }):
			known++
		case ours == "":
			unknown = append(unknown, fmt.Sprintf("missing  %s: %s", subject, theirs))
		case theirs == "":
			unknown = append(unknown, fmt.Sprintf("extra    %s: %s", subject, ours))
		default:
			unknown = append(unknown, fmt.Sprintf("differs  %s: Kafka has %s; Quire has %s", subject, theirs, ours))
		}
	}
	return unknown, known
}
