package admin

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/inspect"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// Why data is still there, or no longer, as JSON on the admin listener:
//
//	/explain/retention?topic=T[&partition=P]    per segment which rule keeps it, and when it goes
//	/explain/compaction?topic=T[&partition=P]   why the cleaner cleans it, or does not
//	/explain/leader?topic=T[&partition=P]       who leads and why, and why replicas left the ISR
//	/explain/config?topic=T&key=K               a setting's value, and where it came from
//	/events?[topic=T][&partition=P][&kind=K][&limit=N]   what was decided about data, the newest first

// An explanation answers /explain/…: a partition's report, and the settings that decide.
type explanation struct {
	Report    any       `json:"report"`
	Settings  []Setting `json:"settings"`
	Partition int32     `json:"partition"`
	Node      int32     `json:"node"`           // that made the report
	Note      string    `json:"note,omitempty"` // why the leader did not; Report is then null unless this node can make it
}

// A Setting is a value and where it came from.
type Setting struct {
	Key      string    `json:"key"`
	Value    string    `json:"value"`
	Source   string    `json:"source"`
	Doc      string    `json:"doc,omitempty"`
	Inert    bool      `json:"withoutEffect,omitempty"`
	Synonyms []Setting `json:"otherLayers,omitempty"` // what holds where this layer is taken away, strongest first
}

var (
	retentionKeys  = []string{"cleanup.policy", "retention.ms", "retention.bytes", "segment.ms", "segment.bytes", "message.timestamp.type", "file.delete.delay.ms", storage.ExactKey}
	holdKeys       = []string{hold.GroupsKey, hold.MaxMsKey, hold.MaxBytesKey}
	tieredKeys     = []string{"remote.storage.enable", "local.retention.ms", "local.retention.bytes", "remote.log.copy.disable"}
	compactionKeys = []string{"cleanup.policy", "min.cleanable.dirty.ratio", "min.compaction.lag.ms", "max.compaction.lag.ms", "delete.retention.ms", "segment.ms"}
)

// eventsShownMax bounds one answer of /events.
const eventsShownMax = 1000

func (a *Server) retentionReport(tp storage.TopicPartition) (any, error) {
	r, err := UnlessDiskHangs(a.diskWait, func() *inspect.RetentionReport { return a.node.Logs.ExplainRetention(tp, remotelog.Tiers) })
	if r == nil {
		return nil, cmp.Or(err, errNoLog)
	}
	return r, nil
}

func (a *Server) compactionReport(tp storage.TopicPartition) (any, error) {
	type result struct {
		report *cleaner.Report
		err    error
	}
	r, err := UnlessDiskHangs(a.diskWait, func() (r result) {
		r.report, r.err = a.node.Logs.ExplainCompaction(tp)
		return r
	})
	if r.report == nil {
		return nil, cmp.Or(err, r.err, errNoLog)
	}
	return r.report, r.err
}

var errNoLog = errors.New("this node has no replica of the partition")

// askedTopic finds the topic that a request names, or answers that there is none.
func (a *Server) askedTopic(w http.ResponseWriter, r *http.Request) (*metadata.Image, string, int) {
	img, topic := a.node.Image(), r.FormValue("topic")
	t := img.Topic(topic)
	if t == nil {
		http.Error(w, fmt.Sprintf("there is no topic %q", topic), http.StatusNotFound)
		return nil, "", 0
	}
	return img, topic, len(t.Partitions)
}

func (a *Server) explain(keys []string, report func(storage.TopicPartition) (any, error)) http.HandlerFunc {
	return a.explainWithNotes(keys, report, func(*http.Request, *metadata.Topic, []explanation) {})
}

// explainWithNotes lets annotate change the explanations before they are sent.
func (a *Server) explainWithNotes(
	keys []string, report func(storage.TopicPartition) (any, error), annotate func(*http.Request, *metadata.Topic, []explanation),
) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		img, topic, partitions := a.askedTopic(w, r)
		if img == nil {
			return
		}
		asked, ok := parsePartitions(r.FormValue("partition"), partitions)
		if !ok {
			http.Error(w, fmt.Sprintf("topic %s has no partition %q", topic, r.FormValue("partition")), http.StatusNotFound)
			return
		}
		t, settings := img.Topic(topic), a.topicSettings(img, topic, keys)
		if slices.Contains(keys, "retention.ms") && slices.Contains(img.TieredTopics(), topic) {
			settings = append(settings, a.topicSettings(img, topic, tieredKeys)...)
		}
		if _, held := img.Config(metadata.TopicResource, topic, hold.GroupsKey); held && slices.Contains(keys, "retention.ms") {
			settings = append(settings, a.topicSettings(img, topic, holdKeys)...)
		}
		remote, failures := a.peers.askLeaders(r, t, asked)
		all := []explanation{}
		hung := false // so that many partitions wait for the disk once
		for _, p := range asked {
			if e, ok := remote[p]; ok {
				all = append(all, e)
				continue
			}
			a.node.Replicas.Partition(topic, p) // opens a deferred log
			one, err := any(nil), errDiskHangs
			if !hung {
				one, err = report(storage.TopicPartition{Topic: topic, Partition: p})
			}
			e := explanation{Report: one, Settings: settings, Partition: p, Node: a.node.ID}
			if failure := failures[t.Partitions[p].Leader]; failure != nil {
				e.Note = "no report from the leader: " + failure.Error()
			}
			switch {
			case errors.Is(err, errNoLog) && (isLocal(r) || t.Partitions[p].Leader == a.node.ID):
				continue
			case errors.Is(err, errNoLog):
				e.Note = cmp.Or(e.Note, "no report: the partition is offline")
			case errors.Is(err, errDiskHangs):
				hung = true
				e.Note = cmp.Or(e.Note, fmt.Sprintf("no report: broker %d waits for a disk", a.node.ID))
			case err != nil:
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			all = append(all, e)
		}
		annotate(r, t, all)
		writeJSON(w, all)
	}
}

// parsePartitions reads partition numbers below count, separated by commas. An empty list means all.
func parsePartitions(list string, count int) (partitions []int32, ok bool) {
	if list == "" {
		for p := range int32(count) {
			partitions = append(partitions, p)
		}
		return partitions, true
	}
	for text := range strings.SplitSeq(list, ",") {
		p, err := strconv.Atoi(text)
		if err != nil || p < 0 || p >= count {
			return nil, false
		}
		partitions = append(partitions, int32(p))
	}
	slices.Sort(partitions)
	return slices.Compact(partitions), true
}

func (a *Server) topicSettings(img *metadata.Image, topic string, keys []string) (all []Setting) {
	layers, overrides := a.node.Config(img), img.Configs(metadata.TopicResource, topic)
	for _, key := range keys {
		if o, ok := config.Lookup(config.Topic(), key); ok {
			all = append(all, settingOf(key, config.TopicValue(o, overrides, layers)))
		}
	}
	return all
}

func settingOf(key string, v config.Value) Setting {
	s := Setting{Key: key, Value: v.Text, Source: v.Source.String(), Inert: v.Option.Inert(), Doc: v.Option.Doc}
	for _, y := range v.Synonyms {
		s.Synonyms = append(s.Synonyms, Setting{Key: y.Key, Value: y.Text, Source: y.Source.String()})
	}
	if v.Option.Sensitive() { // its name and source may be known, no more
		s.Value, s.Synonyms = "", nil
	}
	return s
}

func (a *Server) explainConfig(w http.ResponseWriter, r *http.Request) {
	img, topic, _ := a.askedTopic(w, r)
	if img == nil {
		return
	}
	all := a.topicSettings(img, topic, []string{r.FormValue("key")})
	if len(all) == 0 {
		http.Error(w, fmt.Sprintf("topics have no setting %q", r.FormValue("key")), http.StatusNotFound)
		return
	}
	if peers := a.peers.of(r); len(peers) > 0 && img.Broker(a.node.ID) == nil { // a controller's own defaults apply to no log
		got := ask[Setting](a.peers, r, peers[:1], nil)[0]
		if got.Err != nil {
			http.Error(w, got.Err.Error(), http.StatusBadGateway)
			return
		}
		all[0] = got.Value
	}
	writeJSON(w, all[0])
}

// A StorageEvent is an event as JSON.
type StorageEvent struct {
	At        int64             `json:"at"`        // ms
	Partition string            `json:"partition"` // "" for what is of a whole directory
	Kind      storage.EventKind `json:"kind"`
	Offset    storage.Offset    `json:"offset"` // -1 where there is none
	Cause     string            `json:"cause"`
	Node      *int32            `json:"node,omitempty"` // in a cluster
}

func (a *Server) showEvents(w http.ResponseWriter, r *http.Request) { writeJSON(w, a.storageEvents(r)) }

func (a *Server) storageEvents(r *http.Request) []StorageEvent {
	limit, err := strconv.Atoi(r.FormValue("limit"))
	if err != nil || limit <= 0 || limit > eventsShownMax {
		limit = eventsShownMax
	}
	topic, partition, kind := r.FormValue("topic"), r.FormValue("partition"), r.FormValue("kind")
	all := []StorageEvent{}
	var node *int32
	if isLocal(r) || len(a.peers.of(r)) > 0 {
		node = &a.node.ID
	}
	for _, e := range a.node.StorageEvents.Last(limit, func(e *storage.Event) bool {
		return (topic == "" || e.Partition.Topic == topic) && (kind == "" || string(e.Kind) == kind) &&
			(partition == "" || partition == strconv.Itoa(int(e.Partition.Partition)))
	}) {
		shown := StorageEvent{At: e.At.UnixMilli(), Kind: e.Kind, Offset: e.Offset, Cause: e.Cause, Node: node}
		if e.Partition.Topic != "" {
			shown.Partition = e.Partition.String()
		}
		all = append(all, shown)
	}
	all = append(all, gather(a.peers, r, func(err error) StorageEvent {
		return StorageEvent{At: time.Now().UnixMilli(), Kind: eventUnreachable, Offset: -1, Cause: err.Error()}
	})...)
	slices.SortStableFunc(all, func(x, y StorageEvent) int { return cmp.Compare(y.At, x.At) })
	return all[:min(len(all), limit)]
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	_ = enc.Encode(v) // whoever went away needs no answer
}
