package clients

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// An Identity is a Key as text.
type Identity struct {
	User     string `json:"user"`
	ID       string `json:"clientId"`
	Host     string `json:"host"`
	Software string `json:"software"` // empty if the client does not say
	Version  string `json:"softwareVersion"`
}

// Rates are in bytes per second.
type Rates struct {
	Produce float64 `json:"produceRate"`
	Consume float64 `json:"consumeRate"`
}

// Add adds the rates of another broker or client.
func (r *Rates) Add(other Rates) {
	r.Produce += other.Produce
	r.Consume += other.Consume
}

// A Row describes a client. Its rates and its throttle time are those of the last 30 to 60 seconds.
// It has ages instead of times, so that the clocks of brokers need not agree.
type Row struct {
	Identity
	Rates
	RequestRate    float64  `json:"requestRate"`
	BatchRate      float64  `json:"batchRate"`
	MeanBatchBytes float64  `json:"meanBatchBytes"` // 0 without a batch
	ThrottleMs     int64    `json:"throttleMs"`     // the longest delay
	ProducedBytes  int64    `json:"producedBytes"`  // since the row was added
	ConsumedBytes  int64    `json:"consumedBytes"`
	IdleMs         int64    `json:"idleMs"`
	Connections    int      `json:"connections"`
	OldPassword    int      `json:"oldPassword,omitempty"` // the connections that logged in before the password was changed
	Brokers        []int32  `json:"brokers"`
	Topics         []Topic  `json:"topics"` // the busiest first
	MoreTopics     bool     `json:"moreTopics,omitempty"`
	Groups         []string `json:"groups"`
	LastError      *Error   `json:"lastError,omitempty"`
}

// A Topic is what one client does with a topic.
type Topic struct {
	Name   string `json:"name"`
	Writes bool   `json:"writes,omitempty"`
	Reads  bool   `json:"reads,omitempty"`
	Rates
}

// An Error is Kafka's name of an error code, or the reason why a connection was closed.
type Error struct {
	API   string `json:"api"`
	Text  string `json:"text"`
	AgeMs int64  `json:"ageMs"`
}

// valid makes a text equal to its copy in the JSON of another broker.
func valid(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

func (c *Client) row(node int32, now time.Duration) Row {
	c.mu.Lock()
	defer c.mu.Unlock()
	seconds := coveredSeconds(c.firstSeen, now)
	rates := func(a, b traffic) Rates {
		return Rates{float64(a.produced+b.produced) / seconds, float64(a.consumed+b.consumed) / seconds}
	}
	a, b := c.counts.recent(periodAt(now))
	batches := float64(a.batches + b.batches)
	r := Row{
		Identity: Identity{User: valid(c.key.User), ID: valid(c.key.ID), Software: c.key.Software, Version: c.key.Version},
		Rates:    rates(a.traffic, b.traffic), RequestRate: float64(a.requests+b.requests) / seconds,
		BatchRate: batches / seconds, MeanBatchBytes: float64(a.batchBytes+b.batchBytes) / max(batches, 1),
		ThrottleMs: max(a.throttle, b.throttle).Milliseconds(), ProducedBytes: c.produced, ConsumedBytes: c.consumed,
		IdleMs: max(now-c.lastSeen, 0).Milliseconds(), Connections: c.connections, Brokers: []int32{node},
		Topics: make([]Topic, 0, len(c.topics)), MoreTopics: c.moreTopics, Groups: []string{},
	}
	if c.key.Host.IsValid() {
		r.Host = c.key.Host.String()
	}
	for name, use := range c.topics {
		r.Topics = append(r.Topics, Topic{name, use.writes, use.reads, rates(use.recent(periodAt(now)))})
	}
	for _, g := range c.groups {
		r.Groups = append(r.Groups, valid(g.name))
	}
	if f := c.failure; f.text != "" {
		r.LastError = &Error{f.api, f.text, max(now-f.at, 0).Milliseconds()}
	}
	return r
}

// Merge joins the rows that several brokers have of one client, and sorts the lists in each row. It reuses rows.
func Merge(rows []Row) []Row {
	merged, index := rows[:0], map[Identity]int{}
	for _, r := range rows {
		if i, seen := index[r.Identity]; seen {
			merged[i].add(r)
		} else {
			index[r.Identity], merged = len(merged), append(merged, r)
		}
	}
	for i := range merged {
		r := &merged[i]
		slices.Sort(r.Brokers)
		slices.Sort(r.Groups)
		r.Brokers, r.Groups, r.Topics = slices.Compact(r.Brokers), slices.Compact(r.Groups), mergeTopics(r.Topics)
	}
	return merged
}

func (r *Row) add(other Row) {
	if batchRate := r.BatchRate + other.BatchRate; batchRate > 0 {
		r.MeanBatchBytes = (r.MeanBatchBytes*r.BatchRate + other.MeanBatchBytes*other.BatchRate) / batchRate
		r.BatchRate = batchRate
	}
	r.Rates.Add(other.Rates)
	r.RequestRate += other.RequestRate
	r.ProducedBytes += other.ProducedBytes
	r.ConsumedBytes += other.ConsumedBytes
	r.Connections += other.Connections
	r.OldPassword += other.OldPassword
	r.ThrottleMs, r.IdleMs = max(r.ThrottleMs, other.ThrottleMs), min(r.IdleMs, other.IdleMs)
	r.Brokers, r.Groups = append(r.Brokers, other.Brokers...), append(r.Groups, other.Groups...)
	r.Topics, r.MoreTopics = append(r.Topics, other.Topics...), r.MoreTopics || other.MoreTopics
	if r.LastError == nil || (other.LastError != nil && other.LastError.AgeMs < r.LastError.AgeMs) {
		r.LastError = other.LastError
	}
}

func mergeTopics(all []Topic) []Topic {
	slices.SortFunc(all, func(a, b Topic) int { return cmp.Compare(a.Name, b.Name) })
	merged := all[:0]
	for _, t := range all {
		if len(merged) == 0 || merged[len(merged)-1].Name != t.Name {
			merged = append(merged, t)
			continue
		}
		last := &merged[len(merged)-1]
		last.Add(t.Rates)
		last.Writes, last.Reads = last.Writes || t.Writes, last.Reads || t.Reads
	}
	slices.SortStableFunc(merged, func(a, b Topic) int { return cmp.Compare(b.Produce+b.Consume, a.Produce+a.Consume) })
	return merged
}
