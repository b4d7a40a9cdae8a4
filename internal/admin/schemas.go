package admin

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/schemaregistry"
)

// schemasPatience is longer than a change of the leader of the registry's topic takes.
const schemasPatience = 8 * time.Second

func (sc *selfCheck) schemaFindings() (all []Finding) {
	s := sc.schemas.Status()
	if s == nil {
		return nil
	}
	if s.Unreadable != nil && time.Since(s.UnreadableSince) >= schemasPatience {
		text := fmt.Sprintf("the schema registry on node %d cannot read its topic, so new schemas fail: %v", sc.id, s.Unreadable)
		fix := "see quire explain leader " + schemaregistry.Topic + "-0"
		all = append(all, findings.New(true, findings.SchemaRegistry, text, fix).OnNode(sc.id))
	}
	if len(s.Damaged) > 0 {
		first := s.Damaged[0]
		text := fmt.Sprintf("the schema registry on node %d cannot rely on %d of its records, such as that at offset %d: %s",
			sc.id, len(s.Damaged), first.Offset, first.Problem)
		fix := "quire schema list names them all; import a missing schema again under its id, " +
			"or remove a stray record with quire produce _schemas --key KEY --tombstone"
		all = append(all, findings.New(false, findings.SchemaRegistry, text, fix).OnNode(sc.id))
	}
	for _, count := range s.Counts { // first, because only the first finding about a topic is shown
		all = append(all, sc.uncheckedFindings(count)...)
	}
	if r := s.LastRefusal; r != nil && time.Since(r.At) < time.Hour { // only Java's producer shows the reason
		text := fmt.Sprintf("a batch for %s from the client %.100q at %s was refused %s ago. %s",
			r.Topic, r.Producer.ClientID, r.Producer.Host, units.FormatAge(time.Since(r.At).Milliseconds()), r.Reason)
		f := findings.New(false, findings.SchemaValidation, text, "correct the producer, or register its schema").OnNode(sc.id)
		f.Topic = r.Topic
		all = append(all, f)
	}
	for _, count := range s.Counts {
		all = append(all, sc.countedFindings(count)...)
	}
	return all
}

// uncheckedFindings names the last record of the last hour on which the check of data had no verdict.
func (sc *selfCheck) uncheckedFindings(count schemaregistry.Count) []Finding {
	r := count.LastUnchecked
	if r == nil || time.Since(r.At) >= time.Hour {
		return nil
	}
	text := fmt.Sprintf("a record for %s from the client %.100q at %s could not be checked %s ago. %s",
		r.Topic, r.Producer.ClientID, r.Producer.Host, units.FormatAge(time.Since(r.At).Milliseconds()), r.Reason)
	const fix = "simplify the schema, or send smaller records and batches; with the data validation count, the topic takes such records"
	f := findings.New(false, findings.SchemaValidation, text, fix)
	f.Topic = r.Topic
	return []Finding{f.OnNode(sc.id)}
}

// countedFindings names the clients that have written invalid data in the last hour.
func (sc *selfCheck) countedFindings(count schemaregistry.Count) (all []Finding) {
	skipped := ""
	if count.Skipped > 0 {
		skipped = fmt.Sprintf(", and had no time for %d of %d keys and values", count.Skipped, count.Taken()+count.Skipped)
	}
	for _, r := range count.Clients {
		if age := time.Since(r.At); age < time.Hour {
			text := fmt.Sprintf("the client %.100q at %s wrote invalid data to %s %s ago (node %d has counted %d from all clients%s). %s",
				r.Producer.ClientID, r.Producer.Host, r.Topic, units.FormatAge(age.Milliseconds()), sc.id, count.Invalid, skipped, r.Reason)
			f := findings.New(false, findings.SchemaValidation, text, "correct the producer before the topic refuses such data")
			f.Topic = r.Topic
			all = append(all, f.OnNode(sc.id))
		}
	}
	return all
}

var (
	registryUpDesc = prometheus.NewDesc("quire_schema_registry_up",
		"1 unless this node's last attempt to read the topic `_schemas` has failed.", nil, nil)
	registrySubjectsDesc = prometheus.NewDesc("quire_schema_registry_subjects",
		"Subjects in this node's copy of the schema registry, with those that are softly deleted.", nil, nil)
	registrySchemasDesc = prometheus.NewDesc("quire_schema_registry_schemas",
		"Schema ids in this node's copy of the schema registry.", nil, nil)
	registryRequestsDesc = prometheus.NewDesc("quire_schema_registry_requests_total",
		"Requests to this node's schema registry, by the class of their HTTP `status`: 2xx, 4xx or 5xx.", []string{"status"}, nil)
	validationDesc = prometheus.NewDesc("quire_schema_validation_failures_total",
		"Batches that schema validation refused, by `reason`: invalid, or unavailable if producers can retry.", []string{"reason"}, nil)
	countedDesc = prometheus.NewDesc("quire_schema_validation_counted_total",
		"Keys and values that a `topic` took only because its data validation is count, by `result`: invalid or unchecked.",
		[]string{"topic", "result"}, nil)
	sampledDesc = prometheus.NewDesc("quire_schema_validation_sampled_total",
		"Keys and values of a `topic` whose data validation is count, by `result`: taken for a check, or skipped for lack of time.",
		[]string{"topic", "result"}, nil)
)

// schemaMetrics has no series on a node that does not use the registry.
type schemaMetrics struct{ registry *schemaregistry.Registry }

func (schemaMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		registryUpDesc, registrySubjectsDesc, registrySchemasDesc, registryRequestsDesc, validationDesc, countedDesc, sampledDesc,
	} {
		ch <- d
	}
}

func (m schemaMetrics) Collect(ch chan<- prometheus.Metric) {
	s := m.registry.Status()
	if s == nil {
		return
	}
	ch <- constMetric(registryUpDesc, prometheus.GaugeValue, float64(oneIf(s.Unreadable == nil)))
	if s.Loaded {
		ch <- constMetric(registrySubjectsDesc, prometheus.GaugeValue, float64(s.Subjects))
		ch <- constMetric(registrySchemasDesc, prometheus.GaugeValue, float64(s.Schemas))
	}
	for status, count := range s.Requests {
		ch <- constMetric(registryRequestsDesc, prometheus.CounterValue, float64(count), status)
	}
	ch <- constMetric(validationDesc, prometheus.CounterValue, float64(s.RefusedBatches), "invalid")
	ch <- constMetric(validationDesc, prometheus.CounterValue, float64(s.DeferredBatches), "unavailable")
	for _, count := range s.Counts {
		ch <- constMetric(countedDesc, prometheus.CounterValue, float64(count.Invalid), count.Topic, "invalid")
		ch <- constMetric(countedDesc, prometheus.CounterValue, float64(count.Unchecked), count.Topic, "unchecked")
		ch <- constMetric(sampledDesc, prometheus.CounterValue, float64(count.Taken()), count.Topic, "taken")
		ch <- constMetric(sampledDesc, prometheus.CounterValue, float64(count.Skipped), count.Topic, "skipped")
	}
}
