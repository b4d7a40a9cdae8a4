package clients

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire/clients"
)

const listAbout = `Lists the clients of all brokers, the busiest first. It needs Describe on the cluster.
A row joins the connections that have the same user, client id, host and library, and stays for ten minutes after the last.
The rates are those of the last 30 to 60 seconds. With --topic, PRODUCE and CONSUME are those of that topic.
BATCH is the mean size of a produced batch, and THROTTLED the longest delay that a quota has imposed.
A user is marked "(old password)" while the client has a connection from before its password was changed.
Below the table are the troubles of applications, such as logins that keep failing.
If a broker does not answer, it shows the rest, names the broker, and exits with 1.`

const listExample = `  quire client list
  quire client list --topic orders --sort produce
  quire client list --search rdkafka --sort error`

// Command is `quire client`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "client", Short: "show which clients cause the load, and which have trouble"}
	return command.Group(c, map[string]string{"ls": "quire client list", "top": "quire client list"}, list(env))
}

func list(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "list clients with their rates, topics, groups and errors",
		Long:    listAbout,
		Example: listExample,
		Args:    command.NoArgs,
	}
	conn, f := connect.FlagsWithTimeout(c), c.Flags()
	target, asJSON := conn.AdminTarget(), command.JSONFlag(c)
	var q clients.Query
	f.StringVar(&q.Topic, "topic", "", "only the clients that write or read `TOPIC`")
	f.StringVar(&q.Group, "group", "", "only the members of `GROUP`")
	f.StringVar(&q.User, "user", "", "only the clients of `USER`")
	f.StringVar(&q.Search, "search", "", "only the clients with `TEXT` in a name, an address, a library or an error")
	f.StringVar(&q.Sort, "sort", clients.Orders[0], "sort by `COLUMN`: "+strings.Join(clients.Orders, ", "))
	f.BoolVar(&q.Reverse, "reverse", false, "reverse the order")
	limit := f.Int32("limit", 50, "show at most `N` clients; 0 shows all")
	command.Offer(f, "sort", clients.Orders...)
	c.RunE = func(*cobra.Command, []string) error {
		switch err := target.Check(); {
		case err != nil:
			return command.Usagef("%v", err)
		case !slices.Contains(clients.Orders, q.Sort):
			return command.Usagef("cannot sort by %q: expected one of %s", q.Sort, strings.Join(clients.Orders, ", "))
		case *limit < 0:
			return command.Usagef("--limit is negative")
		}
		q.User = strings.TrimPrefix(q.User, auth.UserType+":")
		began := time.Now()
		ctx, stop := conn.Start(context.Background())
		defer stop()
		report, body, err := ask(ctx, target, q, *limit)
		if err != nil {
			return target.Diagnose(ctx, began, err)
		}
		troubles := connect.AskApplications(ctx, target.Get, q.Group)
		troubles.Findings = slices.DeleteFunc(troubles.Findings, func(f admin.Finding) bool { return !concerns(q, f) })
		if *asJSON {
			err = command.WriteJSON(env.Stdout, struct {
				admin.ClientReport
				Applications admin.ApplicationReport `json:"applications"`
			}{report, troubles})
		} else {
			writeTable(env.Stdout, q, report.Clients)
			writeNotes(env.Stderr, q, report)
			connect.WriteApplications(env.Stderr, troubles)
		}
		return errors.Join(err, target.Diagnose(ctx, began, client.Incomplete(body)))
	}
	return c
}

func ask(ctx context.Context, target *connect.AdminTarget, q clients.Query, limit int32) (r admin.ClientReport, body []byte, _ error) {
	query := url.Values{
		"topic": {q.Topic}, "group": {q.Group}, "user": {q.User}, "search": {q.Search},
		"sort": {q.Sort}, "reverse": {strconv.FormatBool(q.Reverse)},
	}
	if limit > 0 {
		query.Set("limit", fmt.Sprint(limit))
	}
	body, status, err := target.Get(ctx, "/clients", query)
	switch {
	case err != nil:
	case status == http.StatusNotFound:
		err = errors.New("the node keeps no table of clients: that needs Quire 0.8.0 or later")
	case status != http.StatusOK:
		err = errors.New(strings.TrimSpace(string(body)))
	default:
		err = json.Unmarshal(body, &r)
	}
	return r, body, err
}

// concerns reports whether a query asks for a finding. One that names no topic may be the reason why a client does not use it.
func concerns(q clients.Query, f admin.Finding) bool {
	ofUser := q.User == "" || slices.ContainsFunc(f.Clients, func(c findings.Client) bool { return c.User == q.User })
	ofTopic := q.Topic == "" || f.Topic == "" || f.Topic == q.Topic
	return ofUser && ofTopic && strings.Contains(strings.ToLower(f.Text), strings.ToLower(q.Search))
}

func writeTable(w io.Writer, q clients.Query, all []clients.Row) {
	var rows [][]string
	for _, r := range all {
		var topics []string
		for _, t := range r.Topics {
			topics = append(topics, t.Name)
		}
		rates, batch, throttled, lastError := q.RatesOf(&r), "-", "-", "-"
		if r.BatchRate > 0 {
			batch = units.FormatSize(int64(r.MeanBatchBytes))
		}
		if r.ThrottleMs > 0 {
			throttled = units.FormatAge(r.ThrottleMs)
		}
		if e := r.LastError; e != nil {
			lastError = fmt.Sprintf("%s (%s, %s ago)", e.Text, e.API, units.FormatAge(e.AgeMs))
		}
		user := shortened(r.User)
		if r.OldPassword > 0 {
			user += " (old password)"
		}
		rows = append(rows, []string{
			shortened(r.ID), user, cmp.Or(r.Host, "-"), shortened(strings.TrimSpace(r.Software + " " + r.Version)),
			command.ByteRate(rates.Produce), command.ByteRate(rates.Consume), fmt.Sprintf("%.1f/s", r.RequestRate), batch, throttled,
			firstNames(topics), firstNames(r.Groups), lastError,
		})
	}
	command.WriteTable(w, []string{
		"CLIENT-ID", "USER", "HOST", "LIBRARY", "PRODUCE", "CONSUME", "REQUESTS", "BATCH", "THROTTLED", "TOPICS", "GROUPS", "LAST-ERROR",
	}, rows)
}

// shortened keeps one client's long name from widening every row. --json has all of it.
func shortened(name string) string {
	const shownMax = 60
	if letters := []rune(name); len(letters) > shownMax {
		return string(letters[:shownMax-3]) + "..."
	}
	return cmp.Or(name, "-")
}

func firstNames(names []string) string {
	const shownMax = 2
	if len(names) > shownMax {
		return fmt.Sprintf("%s,+%d", firstNames(names[:shownMax]), len(names)-shownMax)
	}
	return shortened(strings.Join(names, ","))
}

func writeNotes(w io.Writer, q clients.Query, report admin.ClientReport) {
	if len(report.Clients) == 0 {
		fmt.Fprintln(w, "No client was found.")
		return
	}
	fmt.Fprintf(w, "\nIn all, %s: %s produced and %s consumed.\n",
		command.Count(int64(report.Total), "client"), command.ByteRate(report.Produce), command.ByteRate(report.Consume))
	if len(report.Clients) < report.Total {
		fmt.Fprintf(w, "The first %d are shown; --limit shows more.\n", len(report.Clients))
	}
	if report.Truncated {
		fmt.Fprintln(w, "A broker has more clients than it can list, so some quiet ones are left out.")
	}
	if slices.ContainsFunc(report.Clients, func(r clients.Row) bool { return r.OldPassword > 0 }) {
		fmt.Fprintln(w, "A client with an old password connected before that was changed. It needs the new one for its next connection.")
	}
	if line := quotaCommand(&report.Clients[0], q); line != "" {
		fmt.Fprintln(w, "To limit the first:", command.Printable(line))
	}
}

// quotaCommand returns "" for a client that has no traffic, that a quota limits already, or that no quota can tell from others.
func quotaCommand(r *clients.Row, q clients.Query) string {
	var entity string
	if r.User != auth.Anonymous.Name {
		entity += " --user " + textfile.ShellQuote(r.User)
	}
	if r.ID != "" {
		entity += " --client-id " + textfile.ShellQuote(r.ID)
	}
	switch rates := q.RatesOf(r); {
	case entity == "" || rates == clients.Rates{} || r.ThrottleMs > 0:
		return ""
	case rates.Consume > rates.Produce:
		return "quire quota set" + entity + " --consume SIZE"
	}
	return "quire quota set" + entity + " --produce SIZE"
}
