package explain

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/storage/inspect"
)

// likeKey completes a refusal that names a key of a topic's that nobody knows.
func likeKey(refusal, key string) string {
	if key == "" || !strings.Contains(refusal, strconv.Quote(key)) {
		return ""
	}
	near := config.Nearest(config.Topic(), key)
	if near == "" || near == key {
		return ""
	}
	return "; did you mean " + near + "?"
}

// A showFunc prints the body of a response.
type showFunc func(out io.Writer, body []byte) error

// explain asks an admin route, and shows its answer. name, if given, is that of a topic or of a partition.
func (e *explainer) explain(c *cobra.Command, path string, query url.Values, show showFunc, name ...string) error {
	err := e.target.Check()
	if err != nil {
		return command.Usagef("%v", err)
	}
	if *e.wait && c.Name() != "retention" {
		return command.Usagef("--wait is only for retention")
	}
	switch {
	case c.Flags().Changed("timeout"):
		e.conn.WaitFor(*e.timeout)
	case *e.wait:
		*e.timeout = waitTimeout
		e.conn.WaitFor(*e.timeout)
	}
	began := time.Now()
	ctx, stop := e.conn.Start(context.Background())
	defer stop()
	ask := func() ([]byte, int, error) {
		body, status, err := e.target.Get(ctx, path, query)
		if err == nil && query.Has("topic") && path == "/events" && strings.TrimSpace(string(body)) == "[]" {
			// /events also serves deleted topics, so another route has to say whether this one exists.
			if refusal, status, err := e.target.Get(ctx, "/explain/retention", query); err != nil || status == http.StatusNotFound {
				return refusal, status, err
			}
		}
		return body, status, err
	}
	var body []byte
	status := 0
	if len(name) == 1 {
		// A topic's name may end like a partition's: the name as it stands is tried first.
		query.Set("topic", name[0])
		body, status, err = ask()
		topic, partition, found := cutPartition(name[0])
		switch {
		case err != nil || !found:
		case status == http.StatusNotFound:
			query.Set("topic", topic)
			query.Set("partition", partition)
			body, status, err = ask()
		case status == http.StatusOK:
			_, exists, failed := e.target.Get(ctx, "/explain/leader", url.Values{"topic": {topic}, "partition": {partition}})
			if err = failed; exists == http.StatusOK {
				fmt.Fprintf(e.env.Stderr, "quire explain: %q is both a partition and a topic. This is the topic; "+
					"write %s:%s for the partition.\n", name[0], topic, partition)
			}
		}
	} else {
		body, status, err = ask()
	}
	var late error
	if err == nil && status == http.StatusOK && *e.wait {
		body, status, late, err = awaitRetention(ctx, ask, e.conn.WaitEnd(ctx))
		if late != nil {
			late = fmt.Errorf("after %s, %w", units.FormatDuration(*e.timeout), late)
		}
	}
	if err == nil && status != http.StatusOK {
		hint := likeKey(string(body), query.Get("key"))
		if hint == "" && status == http.StatusNotFound && query.Has("topic") {
			hint = e.target.LikeTopic(ctx, query.Get("topic"))
		}
		err = errors.New(strings.TrimSpace(string(body)) + hint)
	}
	if err == nil && *e.asJSON {
		_, err = e.env.Stdout.Write(body)
	} else if err == nil {
		err = show(e.env.Stdout, body)
	}
	if err == nil {
		err = cmp.Or(late, client.Incomplete(body))
	}
	if err = e.target.Diagnose(ctx, began, err); err != nil {
		return err
	}
	if path == "/events" && !*e.asJSON && strings.TrimSpace(string(body)) == "[]" {
		fmt.Fprintln(e.env.Stderr, "no events recorded")
	}
	return nil
}

// cutPartition cuts a partition's name into topic and number. No topic has a colon, so TOPIC:PARTITION has only one meaning.
func cutPartition(name string) (topic, partition string, ok bool) {
	i := strings.LastIndexAny(name, "-:")
	if i <= 0 {
		return "", "", false
	}
	if _, err := strconv.ParseUint(name[i+1:], 10, 31); err != nil {
		return "", "", false
	}
	return name[:i], name[i+1:], true
}

// explainedReport is what /explain/retention and /explain/compaction answer, both in one: what is absent is zero.
type explainedReport struct {
	Report struct {
		Partition, CleanupPolicy, Clock, Says, Bound, LastDid, Error, Tombstones string
		LogStartOffset, LogEndOffset, HighWatermark, Bytes                       int64
		Segments                                                                 []explainedSegment
		Remote                                                                   *inspect.RemoteStatus
		Exact                                                                    *inspect.ExactReport
		Hold                                                                     *hold.Report
		Age                                                                      struct{ Says string }

		Due, Running                                                     bool
		FirstDirtyOffset, FirstUncleanableOffset, CleanBytes, DirtyBytes int64
		DirtyRatio                                                       float64
		LastEnd, RetryAt                                                 int64
		Failures                                                         int
	}
	Settings  []explainedSetting
	Partition int32
	Note      string
}

type explainedSegment struct {
	BaseOffset, EndOffset, Bytes, LargestTimestamp, Earliest int64
	Active                                                   bool
	Location                                                 string
	KeptBy, LocalCopy                                        []explainedCause
	GoesBy                                                   *explainedCause
}

type explainedCause struct{ Setting, Value, Says string }

type explainedSetting struct {
	Key, Value, Source, Doc string
	WithoutEffect           bool
	OtherLayers             []explainedSetting
}

func (c explainedCause) text(from map[string]string) string {
	if c.Setting == "" {
		return c.Says
	}
	source := ""
	if s := from[c.Setting]; s != "" {
		source = " (" + s + ")"
	}
	return fmt.Sprintf("%s=%s%s: %s", c.Setting, c.Value, source, c.Says)
}

func timeText(ms int64) string {
	if ms < 0 || ms > 253402300799999 { // the year 9999
		return "never"
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05 UTC")
}

// sourceText is a source as a sentence has it.
func sourceText(s string) string {
	return cmp.Or(map[string]string{
		"DYNAMIC_TOPIC_CONFIG": "set on the topic", "DYNAMIC_BROKER_CONFIG": "set on the broker", "DYNAMIC_DEFAULT_BROKER_CONFIG": "set for all brokers",
		"STATIC_BROKER_CONFIG": "from server.properties", "DEFAULT_CONFIG": "the default",
	}[s], s)
}

func showReports(w io.Writer, body []byte) error {
	var all []explainedReport
	if err := json.Unmarshal(body, &all); err != nil {
		return err
	}
	for _, e := range all {
		r := e.Report
		if e.Note != "" {
			fmt.Fprintf(w, "partition %d: %s\n", e.Partition, e.Note)
			if r.Partition == "" {
				continue
			}
		}
		from := map[string]string{}
		for _, s := range e.Settings {
			from[s.Key] = sourceText(s.Source)
		}
		if r.Segments == nil { // compaction
			due := "not due"
			if r.Due {
				due = "due"
			}
			if r.Running {
				due = "being cleaned now"
			}
			fmt.Fprintf(w, "%s: %s: %s\n", r.Partition, due, r.Says)
			fmt.Fprintf(w, "  clean up to offset %d (%d bytes), dirty up to %d (%d bytes), ratio %.3f\n", r.FirstDirtyOffset, r.CleanBytes, r.FirstUncleanableOffset, r.DirtyBytes, r.DirtyRatio)
			if r.Bound != "" {
				fmt.Fprintf(w, "  the rest is uncleanable: %s\n", r.Bound)
			}
			if r.LastEnd > 0 {
				fmt.Fprintf(w, "  last cleaned %s: %s\n", timeText(r.LastEnd), r.LastDid)
			}
			if r.Error != "" {
				fmt.Fprintf(w, "  FAILED %d times, next retry at %s: %s\n", r.Failures, timeText(r.RetryAt), r.Error)
			}
			fmt.Fprintf(w, "  tombstones and markers stay for %s\n", r.Tombstones)
		} else {
			fmt.Fprintf(w, "%s: log start offset %d, log end offset %d, %d bytes, cleanup.policy=%s (%s)\n", r.Partition, r.LogStartOffset, r.LogEndOffset, r.Bytes, r.CleanupPolicy, from["cleanup.policy"])
			fmt.Fprintf(w, "  timestamp source: %s\n  %s\n", r.Clock, r.Age.Says)
			if r.Exact != nil {
				fmt.Fprintf(w, "  retention.exact=true (%s): %s\n", from["retention.exact"], r.Exact.Says)
			}
			if r.Hold != nil {
				fmt.Fprintf(w, "  hold: %s\n", r.Hold.Says)
				for _, g := range r.Hold.Groups {
					fmt.Fprintf(w, "    %s\n", command.PrintableExcept(g.Says, ""))
				}
			}
			showRemote(w, r.Remote)
			for _, s := range r.Segments {
				active, newest := "", "empty"
				if s.Bytes > 0 {
					newest = "newest record " + timeText(s.LargestTimestamp)
				}
				if s.Active {
					active = ", active"
				}
				fmt.Fprintf(w, "  segment %d to %d, %d bytes, %s%s\n", s.BaseOffset, s.EndOffset, s.Bytes, newest, active)
				if s.Location != "" {
					fmt.Fprintf(w, "    stored: %s\n", s.Location)
				}
				for _, k := range s.LocalCopy {
					fmt.Fprintf(w, "    local copy: %s\n", k.text(from))
				}
				if s.GoesBy != nil {
					fmt.Fprintf(w, "    deleted at the next check: %s\n", s.GoesBy.text(from))
					continue
				}
				for _, k := range s.KeptBy {
					fmt.Fprintf(w, "    kept: %s\n", k.text(from))
				}
				if s.Earliest >= 0 {
					fmt.Fprintf(w, "    expires at %s or soon after\n", timeText(s.Earliest))
				}
			}
		}
	}
	return nil
}

func showSetting(w io.Writer, body []byte) error {
	var s explainedSetting
	if err := json.Unmarshal(body, &s); err != nil {
		return err
	}
	fmt.Fprintf(w, "%s=%s, %s\n  %s\n", s.Key, s.Value, sourceText(s.Source), s.Doc)
	if s.WithoutEffect {
		fmt.Fprintln(w, "  Accepted for compatibility; it has no effect.")
	}
	for i, l := range s.OtherLayers {
		mark := " "
		if i == 0 {
			mark = "*"
		}
		fmt.Fprintf(w, "  %s %s=%s, %s\n", mark, l.Key, l.Value, sourceText(l.Source))
	}
	return nil
}

func showEvents(w io.Writer, body []byte) error {
	var all []struct {
		At, Offset             int64
		Partition, Kind, Cause string
		Node                   *int32
	}
	if err := json.Unmarshal(body, &all); err != nil {
		return err
	}
	for _, e := range all {
		what := timeText(e.At)
		if e.Node != nil {
			what += fmt.Sprintf(" node %d", *e.Node)
		}
		if e.Partition != "" { // else it is of a whole directory
			what += " " + e.Partition
		}
		what += " " + string(e.Kind)
		if e.Offset >= 0 {
			what += fmt.Sprintf(" at %d", e.Offset)
		}
		fmt.Fprintf(w, "%s: %s\n", what, e.Cause)
	}
	return nil
}

func showRemote(w io.Writer, s *inspect.RemoteStatus) {
	if s == nil {
		return
	}
	fmt.Fprintf(w, "  remote: %d segments, %d bytes, up to offset %d; local from offset %d\n", s.Segments, s.Bytes, s.CopiedEnd, s.LocalStart)
	if s.CopyDisabled {
		fmt.Fprintln(w, "  uploads are off: remote.log.copy.disable=true")
	} else {
		fmt.Fprintf(w, "  upload lag: %d segments, %d bytes\n", s.LagSegments, s.LagBytes)
	}
	if f := s.LastFailure; f != nil {
		fmt.Fprintf(w, "  last remote error, at %s: %q\n", timeText(f.At), f.Error)
	}
}
