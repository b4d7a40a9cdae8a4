package operate

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const (
	// startPatience is how long a command waits for an active controller before it has changed anything.
	startPatience = 5 * time.Second
	// contactPatience is how long it goes on without an answer afterwards.
	contactPatience = time.Minute
	// pollEvery is the least time between two reports.
	pollEvery = 200 * time.Millisecond
)

// A session reads a cluster's reports and changes the balancer's state, through whichever broker answers.
type session struct {
	admin   *client.Admin
	props   client.Properties
	servers []string // the one to ask first is in front
}

func newSession(a *client.Admin, connection *connect.Connection) (*session, error) {
	props, err := connection.Properties()
	if err != nil {
		return nil, err
	}
	s := &session{admin: a, props: maps.Clone(props), servers: command.SplitList(props["bootstrap.servers"])}
	cluster, err := a.DescribeCluster(1, false)
	if err != nil {
		return nil, err
	}
	for _, b := range cluster.Brokers { // the bootstrap server may be the one that stops
		if address := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))); !slices.Contains(s.servers, address) {
			s.servers = append(s.servers, address)
		}
	}
	return s, nil
}

// A refusedError is an answer that asking again would not change.
type refusedError struct{ error }

// get reads the JSON of an admin route.
func (s *session) get(path string, query url.Values, v any) error {
	s.props["bootstrap.servers"] = strings.Join(s.servers, ",")
	body, status, err := s.props.QueryAdmin(path, query)
	text := errors.New(command.Printable(strings.TrimSpace(string(body))))
	switch {
	case err != nil:
		return err
	case status == http.StatusOK:
		return json.Unmarshal(body, v)
	case status == http.StatusNotFound:
		return refusedError{errors.New("the broker runs an older release of Quire: upgrade it first")}
	case status < http.StatusInternalServerError && status != http.StatusTooManyRequests:
		return refusedError{text}
	}
	return text
}

// report returns a current report, as if the operations in the query had been started. If the controller does not answer
// within patience, it returns an error together with the last outdated report, if any.
func (s *session) report(query url.Values, patience time.Duration) (*admin.ClusterReport, error) {
	var outdated *admin.ClusterReport
	for deadline := time.Now().Add(patience); ; time.Sleep(pollEvery) {
		r := &admin.ClusterReport{}
		err := s.get("/cluster", query, r)
		if err == nil && r.Outdated == "" {
			return r, nil
		}
		if err == nil {
			outdated, err = r, errors.New(r.Outdated)
		}
		if _, refused := err.(refusedError); refused || time.Now().After(deadline) {
			return outdated, err
		}
		s.servers = append(s.servers[1:], s.servers[0])
	}
}

// change commits changes together.
func (s *session) change(changes ...manage.StateChange) error {
	req := manage.StateRequest(changes...)
	for deadline := time.Now().Add(contactPatience); ; time.Sleep(pollEvery) {
		resp, err := client.Call[*kmsg.IncrementalAlterConfigsResponse](s.admin, "incrementalAlterConfigs", req)
		if err == nil && len(resp.Resources) == 1 {
			r := resp.Resources[0]
			switch err = kerr.ErrorForCode(r.ErrorCode); {
			case err == nil:
				return nil
			case errors.Is(err, kerr.ClusterAuthorizationFailed):
				return errors.New("this needs the rights Alter and AlterConfigs on the cluster")
			case !kerr.IsRetriable(err) && r.ErrorMessage != nil:
				return errors.New(*r.ErrorMessage)
			case !kerr.IsRetriable(err):
				return err
			}
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the cluster has not confirmed the request; quire cluster status shows whether it arrived: %w", err)
		}
	}
}
