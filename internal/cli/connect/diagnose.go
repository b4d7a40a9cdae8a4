package connect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const (
	// longWait is how long a command must have run before its failure may be due to a sick node. A quicker one is the cluster's answer.
	longWait = 2 * time.Second
	// faultsMax bounds the faults that an error names.
	faultsMax = 5
)

// hasWaited reports whether a command that began at a time has failed after a wait, and not because of a signal. It goes by the time,
// because a wait can end with any error: that of the deadline, of a step, or of a broker that has given up first.
func (c *Connection) hasWaited(ctx context.Context, began time.Time) bool {
	return time.Since(began) >= min(c.limit()/2, longWait) && !errors.Is(context.Cause(ctx), context.Canceled)
}

// Diagnose adds the sick brokers to the error of a command that has no Connection, and that has failed after a wait.
func Diagnose(ctx context.Context, props client.Properties, failure error) error {
	a, err := client.NewAdmin(client.Unobserved, props, "quire")
	if err != nil {
		return failure // the command has met the same error
	}
	defer a.Close()
	return nameSickBrokers(ctx, a, failure)
}

// nameSickBrokers asks each broker for its own state, which takes up to 3 s, also after the deadline. A broker that has left a request
// unanswered may only wait for another, so it is named only if no fault is found. keeps I2
func nameSickBrokers(ctx context.Context, a *client.Admin, failure error) error {
	// A node answers this query from memory, however many others are in progress.
	answers, err := a.QueryEveryBroker(context.WithoutCancel(ctx), "/health", url.Values{"brief": {"true"}, "local": {"true"}})
	if err != nil {
		return errors.Join(failure, fmt.Errorf("the brokers could not be asked for their state: %w", err))
	}
	var faults []string
	for _, b := range answers {
		if fault := faultOf(b); fault != "" {
			faults = append(faults, fmt.Sprintf("Broker %d (%s) %s.", b.ID, b.Address, fault))
		}
	}
	if len(faults) == 0 {
		return a.NameSilentBrokers(failure)
	}
	return fmt.Errorf("%w\n%s See quire cluster status", failure, strings.Join(faults[:min(len(faults), faultsMax)], " "))
}

// faultOf returns "" for a broker of which no fault is known.
func faultOf(b client.BrokerAnswer) string {
	var report struct{ Findings []findings.Finding }
	if json.Unmarshal(b.Body, &report) != nil {
		report.Findings = nil // Kafka and earlier releases send no report, and a user needs Alter on the cluster for it
	}
	sickDisk := slices.IndexFunc(report.Findings, func(f findings.Finding) bool {
		return f.Kind == findings.DiskUnavailable || f.Kind == findings.DiskSlow
	})
	switch {
	case b.Silent:
		return "does not answer"
	case sickDisk >= 0:
		return "has a disk fault: " + command.Printable(report.Findings[sickDisk].Text)
	case b.Fenced:
		return "runs, but is fenced"
	}
	return ""
}
