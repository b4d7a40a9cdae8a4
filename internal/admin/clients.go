package admin

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire/clients"
	"github.com/quire-log/quire/internal/wire/peer"
)

// clientRowBytes is about what a client takes in a report, from the broker's copy to its JSON.
const clientRowBytes = 2 << 10

// clientsMax bounds the table of one broker.
func clientsMax() int { return int(min(max(memory.Limit()/(32<<10), 100), 10_000)) }

// gatheredClientsMax bounds the rows that all other brokers send for one report.
func gatheredClientsMax() int { return 3 * clientsMax() }

// A ClientReport is the answer of /clients.
type ClientReport struct {
	Clients []clients.Row `json:"clients"`
	// Total and Rates cover all clients that the query chooses. With a topic, the rates are those of that topic.
	Total int `json:"total"`
	clients.Rates
	// Truncated means that some broker has more clients than it can keep or send. It has left out the last by the order, or the quietest.
	Truncated bool     `json:"truncated,omitempty"`
	Missing   []string `json:"missing,omitempty"`
}

// A clientQuery is the parameters of /clients.
type clientQuery struct {
	clients.Query
	offset, limit int
	// share, if it is not 0, is how many rows another broker wants. It gets those that do not match too, as far as they fit:
	// one broker may know a client's group, and another its topic.
	share int
	// brief asks only the topic's in-sync replicas, and only for the rows that match. So no other broker can delay the answer,
	// but a row lacks what only they know, such as its groups.
	brief bool
}

// covers reports whether the query needs the table of a broker.
func (q clientQuery) covers(img *metadata.Image, broker int32) bool {
	if !q.brief {
		return true
	}
	t := img.Topic(q.Topic)
	for i := 0; t != nil && i < len(t.Partitions); i++ {
		if slices.Contains(t.Partitions[i].ISR, broker) {
			return true
		}
	}
	return false
}

func parseClientQuery(values url.Values) (clientQuery, error) {
	q := clientQuery{limit: math.MaxInt32, brief: values.Get("brief") == "true", Query: clients.Query{
		Search: strings.TrimSpace(values.Get("search")), User: values.Get("user"), Topic: values.Get("topic"), Group: values.Get("group"),
		Sort: cmp.Or(values.Get("sort"), clients.Orders[0]), Reverse: values.Get("reverse") == "true",
	}}
	if !slices.Contains(clients.Orders, q.Sort) {
		return q, fmt.Errorf("sort=%.40q: expected one of %s", q.Sort, strings.Join(clients.Orders, ", "))
	}
	for name, number := range map[string]*int{"offset": &q.offset, "limit": &q.limit, "share": &q.share} {
		if text := values.Get(name); text != "" {
			n, err := strconv.ParseUint(text, 10, 31)
			if err != nil {
				return q, fmt.Errorf("%s=%.40q: expected a number of rows", name, text)
			}
			*number = int(n)
		}
	}
	return q, nil
}

// showClients answers GET /clients.
func (a *Server) showClients(w http.ResponseWriter, r *http.Request) {
	report, err := a.clientReport(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	rows := report.Clients
	report.Clients = []clients.Row{}
	writeLongJSON(w, report, rows)
}

// Clients returns the result of /clients. An error is about the query.
func (a *Server) Clients(ctx context.Context, query url.Values) (ClientReport, error) {
	return a.clientReport(routeRequest(ctx, "/clients", query))
}

// ClientReportBytes estimates the memory of a report, supposing that the other brokers have as many clients as this one.
func (a *Server) ClientReportBytes() int {
	own := a.Observer.clients.Len()
	return (own + min(own*len(a.peers.otherBrokers()), gatheredClientsMax())) * clientRowBytes
}

// clientBytes is 0 for a local request, since the broker that asks may hold a claim for which this one's request to it would wait.
func (a *Server) clientBytes(r *http.Request) int {
	if isLocal(r) {
		return 0
	}
	return a.ClientReportBytes()
}

func (a *Server) clientReport(r *http.Request) (ClientReport, error) {
	q, err := parseClientQuery(r.URL.Query())
	if err != nil {
		return ClientReport{}, err
	}
	report := a.gatherClients(r, q)
	chosen, others := make([]clients.Row, 0, len(report.Clients)), []clients.Row(nil)
	for _, row := range report.Clients {
		row.Topics = slices.DeleteFunc(row.Topics, func(t clients.Topic) bool { return hidden(r, acl.Topic, t.Name) })
		row.Groups = slices.DeleteFunc(row.Groups, func(name string) bool { return hidden(r, acl.Group, name) })
		if row.LastError != nil {
			row.LastError.Text = withoutHiddenTopics(r, a.node.Image(), row.LastError.Text)
		}
		if q.Matches(&row) {
			chosen = append(chosen, row)
			report.Add(q.RatesOf(&row))
		} else if q.share > 0 && !q.brief {
			others = append(others, row)
		}
	}
	q.Order(chosen)
	report.Total = len(chosen)
	if q.share > 0 {
		q.Order(others)
		chosen, q.offset, q.limit = append(chosen, others...), 0, q.share
		report.Truncated = report.Truncated || len(chosen) > q.share
	}
	chosen = chosen[min(q.offset, len(chosen)):]
	report.Clients = chosen[:min(q.limit, len(chosen))]
	return report, nil
}

// gatherClients merges the tables of the brokers. keeps I5
func (a *Server) gatherClients(r *http.Request, q clientQuery) (report ClientReport) {
	img := a.node.Image()
	peers := slices.DeleteFunc(a.peers.of(r), func(id int32) bool { return !q.covers(img, id) })
	others := ask[ClientReport](a.peers, r, peers, func(_ int32, query url.Values) {
		query.Set("share", strconv.Itoa(max(gatheredClientsMax()/len(peers), 1)))
	})
	rows, evicted := a.Observer.clients.Rows(a.node.ID, time.Now(), a.isReplaced)
	rows, report.Truncated = slices.DeleteFunc(rows, isNodeAtWork), evicted > 0
	for _, got := range others {
		if got.Err != nil {
			report.Missing = append(report.Missing, got.Err.Error())
			continue
		}
		rows, report.Truncated = append(rows, got.Value.Clients...), report.Truncated || got.Value.Truncated
	}
	for b := range img.Brokers() {
		if !isLocal(r) && b.ID != a.node.ID && !slices.Contains(peers, b.ID) && q.covers(img, b.ID) {
			report.Missing = append(report.Missing, fmt.Sprintf("broker %d is fenced or cannot be reached, so it was not asked", b.ID))
		}
	}
	report.Clients = clients.Merge(rows)
	return report
}

// isReplaced reports whether a user no longer has the password of a login.
func (a *Server) isReplaced(user string, old auth.PasswordID) bool {
	img := a.node.Image()
	return !slices.ContainsFunc([]*auth.ScramHash{auth.ScramSHA256, auth.ScramSHA512}, func(h *auth.ScramHash) bool {
		current := img.ScramCredential(user, h.Number)
		return current != nil && auth.PasswordOf(current.StoredKey) == old
	})
}

// isNodeAtWork reports whether a row is another node's replication and upkeep. Any client can claim such an id, so one that
// produces or consumes is shown.
func isNodeAtWork(r clients.Row) bool {
	return peer.IsClientID(r.ID) && r.ProducedBytes == 0 && r.ConsumedBytes == 0
}
