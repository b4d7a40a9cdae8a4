package table

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/tables"
)

// A line of progress is printed at most this often, and only after a change.
const progressInterval = 5 * time.Second

// runWithProgress also prints each new problem of a command that goes on in spite of it.
func (c *runCommand) runWithProgress(ctx context.Context, w *tables.Writer) {
	if !c.options.Once {
		c.say("Writing tables to %s. The group %s shows their offsets.", c.store.Location(), tables.GroupOf(c.store))
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		w.Run(ctx)
	}()
	var printed string
	var printedAt time.Time
	shown := map[string]string{}
	isNew := func(topic string, err error) bool {
		last := shown[topic]
		shown[topic] = fmt.Sprint(err)
		return err != nil && shown[topic] != last
	}
	for ticks := time.Tick(time.Second); ; {
		select {
		case <-ended:
			return
		case <-ticks:
		}
		all := w.Progress()
		if line := summarize(all); line != printed && time.Since(printedAt) >= progressInterval {
			c.say("%s %s", time.Now().UTC().Format(time.RFC3339), line)
			printed, printedAt = line, time.Now()
		}
		for _, p := range all {
			if isNew(p.Topic, p.Err) && !c.options.Once {
				c.complain(p.Topic, p.Err)
			}
		}
		if err := w.SearchErr(); isNew("", err) {
			fmt.Fprintf(c.env.Stderr, "The search for new topics fails: %s.\n", command.Printable(err.Error()))
		}
	}
}

func summarize(all []tables.Progress) string {
	var sum tables.Progress
	var failing int64
	for _, p := range all {
		sum.Rows += p.Rows
		sum.Flawed += p.Flawed
		sum.Erased += p.Erased
		sum.Dropped += p.Dropped
		sum.Lag += p.Lag
		if p.Err != nil {
			failing++
		}
	}
	line := command.Count(int64(len(all)), "table") + ": " + workOf(sum)
	if sum.Lag > 0 {
		line += "; " + command.Count(sum.Lag, "offset") + " behind"
	}
	if failing > 0 {
		line += fmt.Sprintf("; %d failing", failing)
	}
	return line
}

func workOf(p tables.Progress) string {
	text := "added " + command.Count(p.Rows, "row")
	if p.Flawed > 0 {
		text += fmt.Sprintf(" (%d with an _error)", p.Flawed)
	}
	if p.Erased > 0 {
		text += fmt.Sprintf(", and erased %d", p.Erased)
	}
	if p.Dropped > 0 {
		text += fmt.Sprintf(", and dropped %d with damaged files", p.Dropped)
	}
	return text
}

// report ends a run with --once.
func (c *runCommand) report(w *tables.Writer) error {
	all, failed := w.Progress(), 0
	for _, p := range all {
		switch {
		case p.Err != nil:
			failed++
			c.complain(p.Topic, p.Err)
		case p.Deleted:
			c.say("%s/%s: %s. Its topic was deleted.", c.store.Location(), p.Topic, workOf(p))
		default:
			c.say("%s/%s: %s.", c.store.Location(), p.Topic, workOf(p))
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %s did not catch up", failed, command.Count(int64(len(all)), "table"))
	}
	return nil
}

// A collector has the metrics of a writer.
type collector struct {
	writer  *tables.Writer
	started time.Time
}

func (collector) Describe(chan<- *prometheus.Desc) {}

func (c collector) Collect(ch chan<- prometheus.Metric) {
	number := map[bool]float64{true: 1}
	for _, p := range c.writer.Progress() {
		send := func(name string, kind prometheus.ValueType, value float64, help string) {
			ch <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, []string{"topic"}, nil), kind, value, p.Topic)
		}
		complete := p.Complete
		if complete.IsZero() {
			complete = c.started
		}
		send("quire_table_rows_total", prometheus.CounterValue, float64(p.Rows), "Rows that this process has added.")
		send("quire_table_error_rows_total", prometheus.CounterValue, float64(p.Flawed), "Those of them that have an _error.")
		send("quire_table_erased_rows_total", prometheus.CounterValue, float64(p.Erased), "Rows that this process has erased.")
		send("quire_table_lag_records", prometheus.GaugeValue, float64(p.Lag), "Offsets that the table lacked after its last pass.")
		send("quire_table_lag_seconds", prometheus.GaugeValue, time.Since(complete).Seconds(),
			"Seconds since the table last had all records of its topic, or since the start.")
		send("quire_table_failing", prometheus.GaugeValue, number[p.Err != nil], "1 if the last pass has failed.")
		send("quire_table_stopped", prometheus.GaugeValue, number[tables.IsStopped(p.Err)], "1 if the table needs an operator.")
	}
}
