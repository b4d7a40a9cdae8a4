package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
)

const erasedTopic = "erased"

// An erasing topic has one idempotent producer, so each offset has a known key and value.
type erasing struct {
	*workload
	mu       sync.Mutex
	requests []sentErasure
	written  int64
}

type sentErasure struct {
	id, key      string
	end          erasedkeys.Position
	acknowledged bool
}

func erasedKeyAt(offset int64) string   { return fmt.Sprint("key", offset%7) }
func erasedValueAt(offset int64) string { return fmt.Sprintf("<secret %d>", offset) }

// eraseClients creates the topic, and returns its producer, its consumer and a client that erases keys.
func (w *workload) eraseClients(replicas []int32, tiered bool) []func() func() {
	settings := []string{"segment.ms=4000"}
	if tiered {
		w.must(w.remote.MkdirAll("/store", 0o755))
		settings = append(settings, "remote.storage.enable=true", "local.retention.ms=1000")
	}
	w.must(w.create(erasedTopic, replicas, settings...))
	e := &erasing{workload: w}
	return []func() func(){e.write, e.erase, e.read}
}

func (e *erasing) write() func() {
	p, err := e.initProducer(e.leader(erasedTopic), nil)
	for ; err != nil && e.pause(100); p, err = e.initProducer(e.leader(erasedTopic), nil) {
	}
	put := func() bool {
		offset, err := e.produce(e.leader(erasedTopic), erasedTopic, p, erasedKeyAt(e.written)+"="+erasedValueAt(e.written))
		if err == nil && offset != e.written {
			e.t.Errorf("SAFETY: %s: record %d is acknowledged at offset %d", erasedTopic, e.written, offset)
		} else if err == nil {
			p.sequence++
			e.written++
		}
		return err == nil
	}
	for e.pause(300) {
		put()
	}
	return func() { e.await(erasedTopic+" takes a write", put) }
}

func (e *erasing) ask(ctx context.Context, broker int32, op string) (a erase.Answer, _ error) {
	body, _ := json.Marshal(erase.Query{Op: op, TopicID: e.topicID(erasedTopic)})
	resp, err := route{e.cluster, broker}.Request(ctx, &private.Message{APIKey: private.EraseKey, Body: body})
	if err == nil {
		err = json.Unmarshal(resp.(*private.Message).Body, &a)
	}
	if err != nil {
		return a, err
	}
	return a, failure(a.Code, &a.Message)
}

// request does what quire erase does, and reports whether the request was acknowledged.
func (e *erasing) request(ctx context.Context) bool {
	a, err := e.ask(ctx, e.leader(erasedTopic), erase.OpState)
	if err != nil || len(a.Replicas) == 0 || a.Replicas[0].End == nil {
		return false
	}
	n := len(e.requests)
	sent := sentErasure{id: fmt.Sprint(n), key: erasedKeyAt(int64(n % 4)), end: *a.Replicas[0].End}
	digest := erasedkeys.DigestOf(clusterID, []byte(sent.key))
	configs, _ := erasedkeys.Request{
		ID: sent.id, Topic: erasedTopic, TopicID: e.topicID(erasedTopic), Salt: clusterID, Ends: []erasedkeys.Position{sent.end},
		Digests: digest[:],
	}.Configs(metadata.EraseConfigPrefix)
	e.mu.Lock()
	e.requests = append(e.requests, sent)
	e.mu.Unlock()
	key := metadata.EraseConfigPrefix + sent.id + ".0"
	sent.acknowledged = e.configure(kmsg.ConfigResourceTypeTopic, erasedTopic, key, configs[key]) == nil
	e.mu.Lock()
	defer e.mu.Unlock()
	e.requests[n] = sent
	return sent.acknowledged
}

func (e *erasing) erase() func() {
	for e.pause(5000) {
		e.request(e.ctx)
	}
	return func() {
		// What arrives after an erasure stays for up to five minutes, and a scan reports it.
		e.await("no late upload is on its way", func() bool { return e.uploads.Load() == 0 })
		e.await("an erase request is stored", func() bool { return e.request(e.t.Context()) })
		e.await("all nodes have the same metadata offset", e.healthy)
		for _, r := range e.requests {
			if r.acknowledged && !r.storedIn(e.image()) {
				e.violation("the acknowledged erase request %s is lost", r.id)
			}
		}
		// A leader rewrites its remote segments one by one. Each has about six records, and costs four replicated writes.
		limit := livenessLimit + e.net.roundTrips(3*e.written)
		for b := range e.image().Brokers() {
			e.awaitWithin(limit, fmt.Sprintf("broker %d has erased", b.ID), func() bool {
				a, err := e.ask(e.t.Context(), b.ID, erase.OpState)
				return err == nil && !slices.ContainsFunc(a.Replicas, func(r erase.Replica) bool { return r.Pending })
			})
		}
	}
}

func (r sentErasure) storedIn(img *metadata.Image) bool {
	_, ok := img.Config(metadata.BrokerResource, "", metadata.ErasePrefix+r.id+".0")
	return ok
}

// readFrom checks one fetch against the requests that the broker knew before it. It returns the offsets without a record.
func (e *erasing) readFrom(broker int32, offset int64) (gaps []int64, next int64) {
	n := e.hosts[broker]
	if n == nil || n.node.Load() == nil {
		return nil, offset
	}
	known := n.node.Load().Image()
	r, err := e.fetch(broker, erasedTopic, offset, nil)
	if err != nil {
		return nil, offset
	}
	records, end, err := decode(r.RecordBatches)
	if err != nil {
		e.t.Errorf("SAFETY: %s: %v", erasedTopic, err)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for ; offset < end; offset++ {
		i := slices.IndexFunc(records, func(r stored) bool { return r.offset == offset })
		covered := slices.ContainsFunc(e.requests, func(r sentErasure) bool {
			below := r.key == erasedKeyAt(offset) && storage.Offset(offset) < r.end.Offset
			return below && (i < 0 || records[i].epoch <= r.end.Epoch && r.storedIn(known))
		})
		if i < 0 {
			gaps = append(gaps, offset)
		}
		if (i < 0) != covered || i >= 0 && records[i].value != erasedValueAt(offset) {
			e.t.Errorf("SAFETY: %s: at offset %d broker %d gives %v after the requests %+v", erasedTopic, offset, broker, records, e.requests)
			break
		}
	}
	return gaps, max(offset, end)
}

func (e *erasing) read() func() {
	for turn, next := 0, int64(0); e.pause(400) && !e.t.Failed(); turn++ {
		replicas, from := append(slices.Clone(e.partition(erasedTopic).Replicas), e.leader(erasedTopic)), next
		if _, next = e.readFrom(replicas[turn%len(replicas)], from); next == from {
			next = 0
		}
	}
	return func() {
		var erased []int64
		next := int64(0)
		e.await("a consumer has read all of "+erasedTopic, func() bool {
			var gaps []int64
			gaps, next = e.readFrom(e.leader(erasedTopic), next)
			erased = append(erased, gaps...)
			return next >= e.written || e.t.Failed()
		})
		e.await("the store has no erased value", func() bool { return findErased(e.remote, "/store", erased) == "" }) // a failed upload is removed later
		for b := range e.image().Brokers() {
			var a erase.Answer
			e.await("a scan ends", func() (ok bool) {
				a, _ = e.ask(e.t.Context(), b.ID, erase.OpVerify)
				return a.Done
			})
			// Only a stray directory may keep records, and the scan must say so, or that it cannot read all of it: nothing recovers
			// a stray after a power cut.
			reported := slices.DeleteFunc(slices.Clone(a.Copies), func(c erase.Copy) bool {
				return c.Records == 0 && (c.Error == "" || !strings.HasSuffix(c.Place, "-stray"))
			})
			if slices.ContainsFunc(reported, func(c erase.Copy) bool { return !strings.HasSuffix(c.Place, "-stray") }) {
				e.violation("broker %d has finished the erasure, but a scan finds %+v", b.ID, reported)
			}
			if found := findErased(e.hosts[b.ID].fs, "data", erased); found != "" && (len(reported) == 0 || !strings.Contains(found, "-stray/")) {
				e.violation("broker %d has an erased value in %s, and a scan finds %+v", b.ID, found, a.Copies)
			}
		}
	}
}

// findErased returns a file that has the value of one of the offsets, in a stray directory only if there is no other.
func findErased(files *vfs.Mem, dir string, offsets []int64) (found string) {
	entries, _ := files.ReadDir(dir)
	for _, entry := range entries {
		name := dir + "/" + entry.Name()
		if entry.Name() == storage.MetadataPartition.String() {
			continue // it has no records of clients, and large sparse indexes
		}
		if entry.IsDir() {
			name = findErased(files, name, offsets)
		} else if content, _ := vfs.ReadFile(files, name); !bytes.Contains(content, []byte("<secret ")) ||
			!slices.ContainsFunc(offsets, func(o int64) bool { return bytes.Contains(content, []byte(erasedValueAt(o))) }) {
			continue
		}
		if name != "" && (found == "" || strings.Contains(found, "-stray/")) {
			found = name
		}
	}
	return found
}
