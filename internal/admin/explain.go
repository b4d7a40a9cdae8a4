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

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/inspect"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// This file serves the routes that explain the state of a topic's partitions:
//
//	/explain/retention?topic=T[&partition=P]    which rule keeps each segment, and when it is deleted
//	/explain/compaction?topic=T[&partition=P]   why the log cleaner cleans a partition, or does not
//	/explain/leader?topic=T[&partition=P]       who leads and why, and why replicas left the ISR
//	/explain/config?topic=T&key=K               a setting's value, and where it came from

// An explanation is one entry of an /explain response: a partition's report, and the settings that affect it.
type explanation struct {
	Report    any       `json:"report"`
	Settings  []Setting `json:"settings"`
	Partition int32     `json:"partition"`
	Node      int32     `json:"node"`           // the node that made the report
	Note      string    `json:"note,omitempty"` // why the leader made no report; Report is then null unless this node has a replica
}

// A Setting is a value and where it came from.
type Setting struct {
	Key      string    `json:"key"`
	Value    string    `json:"value"`
	Source   string    `json:"source"`
	Doc      string    `json:"doc,omitempty"`
	Inert    bool      `json:"withoutEffect,omitempty"`
	Synonyms []Setting `json:"otherLayers,omitempty"` // the values that would apply without this one, in order of precedence
}

var (
	retentionKeys = []string{
		"cleanup.policy", "retention.ms", "retention.bytes", "segment.ms", "segment.bytes", "message.timestamp.type",
		"file.delete.delay.ms", storage.ExactKey,
	}
	holdKeys       = []string{hold.GroupsKey, hold.MaxMsKey, hold.MaxBytesKey}
	tieredKeys     = []string{"remote.storage.enable", "local.retention.ms", "local.retention.bytes", "remote.log.copy.disable"}
	compactionKeys = []string{
		"cleanup.policy", "min.cleanable.dirty.ratio", "min.compaction.lag.ms", "max.compaction.lag.ms", "delete.retention.ms",
		"segment.ms",
	}
)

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

// requestedTopic returns the current image, and the name and partition count of the topic that a request names.
// If there is no such topic, it responds with an error and returns a nil image.
func (a *Server) requestedTopic(w http.ResponseWriter, r *http.Request) (*metadata.Image, string, int) {
	img := a.node.Image()
	topic := r.FormValue("topic")
	t := img.Topic(topic)
	if t == nil {
		http.Error(w, fmt.Sprintf("there is no topic %q", topic), http.StatusNotFound)
		return nil, "", 0
	}
	return img, topic, len(t.Partitions)
}

// A reportFunc makes this node's report on one partition. It returns errNoLog if the node has no replica.
type reportFunc func(storage.TopicPartition) (any, error)

// explain returns the handler of an /explain route. keys are the topic configs that its responses show.
func (a *Server) explain(keys []string, report reportFunc) http.HandlerFunc {
	return a.explainWithNotes(keys, report, func(*http.Request, *metadata.Topic, []explanation) {})
}

// explainWithNotes is explain with a function that may change the explanations before they are sent.
func (a *Server) explainWithNotes(
	keys []string, report reportFunc, annotate func(*http.Request, *metadata.Topic, []explanation),
) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		img, topic, partitions := a.requestedTopic(w, r)
		if img == nil {
			return
		}
		asked, ok := parsePartitions(r.FormValue("partition"), partitions)
		if !ok {
			http.Error(w, fmt.Sprintf("topic %s has no partition %q", topic, r.FormValue("partition")), http.StatusNotFound)
			return
		}
		t := img.Topic(topic)
		all, err := a.explainPartitions(r, t, asked, a.relevantSettings(img, topic, keys), report)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		annotate(r, t, all)
		writeJSON(w, all)
	}
}

// relevantSettings returns a topic's settings for keys. For retention, it adds those of tiering and of holds if the topic uses them.
func (a *Server) relevantSettings(img *metadata.Image, topic string, keys []string) []Setting {
	settings := a.topicSettings(img, topic, keys)
	if !slices.Contains(keys, "retention.ms") {
		return settings
	}
	if slices.Contains(img.TieredTopics(), topic) {
		settings = append(settings, a.topicSettings(img, topic, tieredKeys)...)
	}
	if _, held := img.Config(metadata.TopicResource, topic, hold.GroupsKey); held {
		settings = append(settings, a.topicSettings(img, topic, holdKeys)...)
	}
	return settings
}

// explainPartitions takes the explanation of each partition from its leader. If that is this node, or does not answer, it calls report.
func (a *Server) explainPartitions(
	r *http.Request, t *metadata.Topic, partitions []int32, settings []Setting, report reportFunc,
) ([]explanation, error) {
	remote, failures := a.peers.askLeaders(r, t, partitions)
	all := []explanation{}
	diskHangs := false // once it is set, the remaining partitions do not wait for the disk again
	for _, p := range partitions {
		if e, ok := remote[p]; ok {
			all = append(all, e)
			continue
		}
		a.node.Replicas.Partition(t.Name, p) // opens the log if that was deferred at the start
		e := explanation{Settings: settings, Partition: p, Node: a.node.ID}
		err := errDiskHangs
		if !diskHangs {
			e.Report, err = report(storage.TopicPartition{Topic: t.Name, Partition: p})
		}
		leader := t.Partitions[p].Leader
		if failure := failures[leader]; failure != nil {
			e.Note = "no report from the leader: " + failure.Error()
		}
		switch {
		case errors.Is(err, errNoLog) && (isLocal(r) || leader == a.node.ID):
			continue
		case errors.Is(err, errNoLog):
			e.Note = cmp.Or(e.Note, "no report: the partition is offline")
		case errors.Is(err, errDiskHangs):
			diskHangs = true
			e.Note = cmp.Or(e.Note, fmt.Sprintf("no report: broker %d waits for a disk", a.node.ID))
		case err != nil:
			return nil, err
		}
		all = append(all, e)
	}
	return all, nil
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
	layers := a.node.Config(img)
	overrides := img.Configs(metadata.TopicResource, topic)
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
	if v.Option.Sensitive() { // only the key and the source may be shown
		s.Value, s.Synonyms = "", nil
	}
	return s
}

func (a *Server) explainConfig(w http.ResponseWriter, r *http.Request) {
	img, topic, _ := a.requestedTopic(w, r)
	if img == nil {
		return
	}
	all := a.topicSettings(img, topic, []string{r.FormValue("key")})
	if len(all) == 0 {
		http.Error(w, fmt.Sprintf("topics have no setting %q", r.FormValue("key")), http.StatusNotFound)
		return
	}
	// A node that is only a controller asks a broker, since its own defaults apply to no log.
	if peers := a.peers.of(r); len(peers) > 0 && img.Broker(a.node.ID) == nil {
		got := ask[Setting](a.peers, r, peers[:1], nil)[0]
		if got.Err != nil {
			http.Error(w, got.Err.Error(), http.StatusBadGateway)
			return
		}
		all[0] = got.Value
	}
	writeJSON(w, all[0])
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	_ = enc.Encode(v) // whoever went away needs no answer
}
