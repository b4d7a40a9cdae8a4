package clients

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// Orders are the values of Query.Sort. The first is the default: the sum of both byte rates.
var Orders = []string{"bytes", "produce", "consume", "requests", "batch", "throttle", "error", "id", "user", "host", "software"}

// A Query chooses and orders rows. An empty field chooses all.
type Query struct {
	// Search is a part of any name in a row, in any case. The other three are whole names.
	Search, User, Topic, Group string
	// Sort puts names in ascending order, and the largest number or the latest error first.
	Sort    string
	Reverse bool
}

// Topic returns what the client does with a topic.
func (r *Row) Topic(name string) (_ Topic, used bool) {
	if i := slices.IndexFunc(r.Topics, func(t Topic) bool { return t.Name == name }); i >= 0 {
		return r.Topics[i], true
	}
	return Topic{}, false
}

// Matches reports whether the query chooses a row.
func (q Query) Matches(r *Row) bool {
	_, usesTopic := r.Topic(q.Topic)
	switch {
	case q.User != "" && q.User != r.User, q.Topic != "" && !usesTopic, q.Group != "" && !slices.Contains(r.Groups, q.Group):
		return false
	case q.Search == "":
		return true
	}
	part := strings.ToLower(q.Search)
	has := func(name string) bool { return strings.Contains(strings.ToLower(name), part) }
	return slices.ContainsFunc([]string{r.User, r.ID, r.Host, r.Software + " " + r.Version}, has) ||
		slices.ContainsFunc(r.Groups, has) || slices.ContainsFunc(r.Topics, func(t Topic) bool { return has(t.Name) }) ||
		(r.LastError != nil && has(r.LastError.Text)) || (r.OldPassword > 0 && has("old password"))
}

// RatesOf returns a client's rates on the query's topic, or on all if it has none.
func (q Query) RatesOf(r *Row) Rates {
	if q.Topic == "" {
		return r.Rates
	}
	t, _ := r.Topic(q.Topic)
	return t.Rates
}

// Order sorts rows. Clients that are equal by the query's order, such as those that have ended, follow their total bytes.
func (q Query) Order(rows []Row) {
	slices.SortFunc(rows, func(a, b Row) int {
		order := q.compare(&a, &b)
		if q.Reverse {
			order = -order
		}
		if order != 0 {
			return order
		}
		return cmp.Or(cmp.Compare(b.ProducedBytes+b.ConsumedBytes, a.ProducedBytes+a.ConsumedBytes),
			cmp.Compare(a.ID, b.ID), cmp.Compare(a.User, b.User), cmp.Compare(a.Host, b.Host),
			cmp.Compare(a.Software, b.Software), cmp.Compare(a.Version, b.Version))
	})
}

func (q Query) compare(a, b *Row) int {
	x, y := q.RatesOf(a), q.RatesOf(b)
	switch q.Sort {
	case "produce":
		return cmp.Compare(y.Produce, x.Produce)
	case "consume":
		return cmp.Compare(y.Consume, x.Consume)
	case "requests":
		return cmp.Compare(b.RequestRate, a.RequestRate)
	case "batch":
		return cmp.Compare(b.MeanBatchBytes, a.MeanBatchBytes)
	case "throttle":
		return cmp.Compare(b.ThrottleMs, a.ThrottleMs)
	case "error":
		return cmp.Compare(a.errorAge(), b.errorAge())
	case "id":
		return cmp.Compare(a.ID, b.ID)
	case "user":
		return cmp.Compare(a.User, b.User)
	case "host":
		return cmp.Compare(a.Host, b.Host)
	case "software":
		return cmp.Or(cmp.Compare(a.Software, b.Software), cmp.Compare(a.Version, b.Version))
	}
	return cmp.Compare(y.Produce+y.Consume, x.Produce+x.Consume)
}

func (r *Row) errorAge() int64 {
	if r.LastError == nil {
		return math.MaxInt64
	}
	return r.LastError.AgeMs
}
