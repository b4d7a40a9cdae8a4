package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/serde"
)

// applyDir has the files of the chart's value apply.
const applyDir = "/etc/quire/apply"

// apply repeats what the cluster refuses, because its pods may still be starting, or restarting with settings that the files need.
func (p *pod) apply(ctx context.Context, mayDelete bool) error {
	want, err := declared.Read([]string{p.path(applyDir)}, nil)
	if err != nil {
		return err
	}
	var refusal error
	err = p.await(ctx, "the files are applied", func() error {
		return p.connection().With(ctx, func(ctx context.Context, a *client.Admin) error {
			builtIn := builtin.NewRegistry(a)
			defer builtIn.Close()
			registry := func(ctx context.Context) (*serde.Registry, error) { return builtIn.Registry, builtIn.Find(ctx) }
			changes, err := plan.Make(ctx, plan.Cluster{Admin: a, Registry: registry, AsSuperUser: true}, want)
			if err != nil {
				return err
			}
			changes.Notes = slices.DeleteFunc(changes.Notes, func(note string) bool { return strings.Contains(note, "has no SCRAM") })
			fmt.Fprintf(p.env.Stdout, "%sPlan: %s.\n", connect.PlanText(changes), changes.Summary())
			if refusal = changes.Ready(); changes.DeletesRecords() && !mayDelete {
				refusal = errors.New("the plan deletes records, which needs the value apply.deleteRecords")
			}
			if refusal != nil {
				return nil
			}
			if err := changes.Apply(ctx); err != nil {
				return err
			}
			return p.setDeclaredPasswords(ctx, want)
		})
	})
	if refusal != nil {
		return fmt.Errorf("the files were not applied: %w", refusal)
	}
	return err
}

// setDeclaredPasswords sets them all, because the Job's listener has no SCRAM with which a plan could find those that have changed.
func (p *pod) setDeclaredPasswords(ctx context.Context, want *declared.Set) error {
	for _, principal := range slices.Sorted(maps.Keys(want.Users)) {
		source := want.Users[principal].Password
		if source == nil {
			continue
		}
		password, err := source.Read()
		if err == nil && password != "" {
			err = p.setPassword(ctx, strings.TrimPrefix(principal, "User:"), password)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
