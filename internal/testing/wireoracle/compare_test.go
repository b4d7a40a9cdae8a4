package wireoracle

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/must"
)

// A difference is a field with two values. One that is absent from a response is empty.
type difference struct {
	field
	kafka, quire string
}

// compare fails the test for each difference that is not tolerated.
// alike means that not even a tolerated one can affect a wait or a fetch session.
func (h *history) compare(broker int32, kafka, quire exchange) (alike bool) {
	request := kafka.request
	want, got := h.flatten(h.kafka, kafka.response), h.flatten(h.quire, quire.response)
	h.count(request, want)
	if *trace {
		h.Logf("to %d: %s\n%s", broker, describe(request), describe(kafka.response))
	}
	found := differences(want, got)
	alike = !slices.ContainsFunc(found, func(d difference) bool { return !strings.Contains(d.path, ".AbortedTransactions.") })
	if found = h.withoutTolerated(found, comparison{kafka, broker, h, want, got}); len(found) > 0 {
		h.report(broker, request, found)
	}
	return alike
}

func differences(kafka, quire fields) (all []difference) {
	either := maps.Clone(kafka)
	maps.Copy(either, quire)
	for f := range either {
		if kafka[f] != quire[f] {
			all = append(all, difference{f, kafka[f], quire[f]})
		}
	}
	slices.SortFunc(all, func(a, b difference) int { return cmp.Or(cmp.Compare(a.of, b.of), cmp.Compare(a.path, b.path)) })
	return all
}

// count notes the version of a request that succeeded, or its errors.
func (h *history) count(request kmsg.Request, response fields) {
	h.compared++
	errors := response.errors()
	if len(errors) == 0 {
		h.succeeded[apiVersion{kmsg.Key(request.Key()), request.GetVersion()}] = true
	}
	for _, name := range errors {
		h.note(kmsg.NameForKey(request.Key())+": "+name, true)
	}
}

// report prints each kind of difference once in a run. It ends the history if the clusters may now have different states.
func (h *history) report(broker int32, request kmsg.Request, found []difference) {
	const shownMax = 8
	h.skipIfKafkaRepeatedMarker()
	h.Fail()
	var lines []string
	kind, diverged := "", false
	for _, d := range found {
		kind += d.path
		if d.isErrorCode() {
			kind += d.kafka + d.quire
		}
		diverged = diverged || d.changesState()
		lines = append(lines, fmt.Sprintf("%s %s\n\tKafka: %.300s\n\tQuire: %.300s", d.path, d.of, d.kafka, d.quire))
		if p := h.partitionOf(d.field); p != nil {
			lines[len(lines)-1] += fmt.Sprintf("\n\tin %+v", *p)
		}
	}
	if _, known := h.run.reported.LoadOrStore(kind, true); !known || diverged {
		h.Logf("DIFFERENCE at broker %d: %s\n%s", broker, describe(request), strings.Join(lines[:min(len(lines), shownMax)], "\n"))
	}
	if diverged {
		h.FailNow()
	}
}

var (
	readRequests = regexp.MustCompile(`^(Fetch|List|Describe|OffsetF)`)
	stateFields  = regexp.MustCompile(`\.(BaseOffset|ProducerEpoch|AcquiredRecords)$`)
	noise        = regexp.MustCompile(`,"UnknownTags":\{\}|"(Topic|ReplicaDirectory)ID":\[[^]]*\],|"[\w+/=]{80,}"|"`)
)

func (d difference) changesState() bool {
	onlyOneFailed := d.isErrorCode() && d.kafka != "" && d.quire != "" && (d.kafka == noError || d.quire == noError)
	return !readRequests.MatchString(d.path) && (onlyOneFailed || stateFields.MatchString(d.path))
}

// describe prints a request or a response without its records.
func describe(message any) string {
	return fmt.Sprintf("%T%s", message, noise.ReplaceAll(must.Get(json.Marshal(message)), nil))
}
