package topics

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const (
	trafficClientsMax = 5
	// extrasPatience bounds the wait for what a command can do without.
	extrasPatience = 3 * time.Second
)

// traffic has a topic's rates, and its busiest clients.
type traffic admin.ClientReport

// trafficOf returns nil if no client uses the topic, or the cluster does not say.
func trafficOf(ctx context.Context, a *client.Admin, topic string) *traffic {
	ctx, cancel := context.WithTimeout(ctx, min(extrasPatience, deadline.Left(ctx)/2))
	defer cancel()
	var t traffic
	query := url.Values{"topic": {topic}, "brief": {"true"}, "limit": {strconv.Itoa(trafficClientsMax)}}
	body, status, err := a.QueryAdmin(ctx, "/clients", query)
	if err != nil || status != http.StatusOK || json.Unmarshal(body, &t) != nil || t.Total == 0 {
		return nil
	}
	return &t
}

func (t *traffic) write(w io.Writer, topic string) {
	fmt.Fprintf(w, "\nClients write %s to it, and read %s.\n", command.ByteRate(t.Produce), command.ByteRate(t.Consume))
	if len(t.Missing) > 0 {
		fmt.Fprintf(w, "That is incomplete: %s.\n", command.Printable(strings.Join(t.Missing, "; ")))
	}
	rate := func(uses bool, bytes float64) string {
		if !uses {
			return "-"
		}
		return command.ByteRate(bytes)
	}
	var rows [][]string
	for _, r := range t.Clients {
		use, _ := r.Topic(topic)
		rows = append(rows, []string{cmp.Or(r.ID, "-"), r.User, r.Host, rate(use.Writes, use.Produce), rate(use.Reads, use.Consume)})
	}
	fmt.Fprintln(w)
	command.WriteTable(w, []string{"CLIENT-ID", "USER", "HOST", "WRITES", "READS"}, rows)
	if t.Total > len(t.Clients) {
		fmt.Fprintf(w, "quire client list --topic %s shows all %d clients.\n", topic, t.Total)
	}
}
