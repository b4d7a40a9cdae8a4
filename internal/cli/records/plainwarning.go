package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/serde"
)

// subjectPatience bounds the search for a topic's subjects, which only serves a warning.
const subjectPatience = 2 * time.Second

// A plainWarning warns once if keys or values without a schema id go to a topic that has a subject for them.
type plainWarning struct {
	topic        string
	keys, values bool // the subject exists, and there has been no warning yet
}

// findSubjects warns of nothing if the registry does not answer.
func findSubjects(ctx context.Context, target *targetRegistry, topic string) plainWarning {
	ctx, cancel := context.WithTimeout(ctx, subjectPatience)
	defer cancel()
	registry, err := target.findUnlessEmpty(ctx)
	if err != nil {
		return plainWarning{}
	}
	return plainWarning{topic, registry.HasSubject(ctx, topic+"-key"), registry.HasSubject(ctx, topic+"-value")}
}

// A targetRegistry is the schema registry of the cluster that records go to.
type targetRegistry struct {
	admin *client.Admin
	url   string

	found    bool
	registry *serde.Registry
	builtIn  *builtin.Registry
}

// find returns nil if the cluster has none. After a failure, it looks again.
func (t *targetRegistry) find(ctx context.Context) (*serde.Registry, error) {
	return t.search(ctx, false)
}

// findUnlessEmpty spares a cluster without schemas the search, which a broker without the registry may log as an error.
func (t *targetRegistry) findUnlessEmpty(ctx context.Context) (*serde.Registry, error) {
	return t.search(ctx, true)
}

func (t *targetRegistry) search(ctx context.Context, unlessEmpty bool) (_ *serde.Registry, err error) {
	if t.found {
		return t.registry, nil
	}
	if t.registry, err = connect.OpenRegistry(t.admin.Properties, t.url); err != nil {
		return nil, err
	}
	if t.registry == nil && unlessEmpty && !builtin.MayHaveSchemas(ctx, t.admin) {
		return nil, ctx.Err()
	}
	if t.registry == nil {
		if t.builtIn == nil {
			t.builtIn = builtin.NewRegistry(t.admin)
		}
		if err := t.builtIn.Find(ctx); err == nil {
			t.registry = t.builtIn.Registry
		} else if !errors.Is(err, builtin.ErrNoRegistry) {
			return nil, err
		}
	}
	t.found = ctx.Err() == nil
	return t.registry, ctx.Err()
}

func (t *targetRegistry) close() {
	if t.builtIn != nil {
		t.builtIn.Close()
	} else {
		t.registry.Close()
	}
}

func (w *plainWarning) check(stderr io.Writer, r *kgo.Record, line int) {
	warn := func(field, flag string) {
		fmt.Fprintf(stderr, "Warning: line %d: the %s has no schema id, so consumers that expect the subject %s-%[2]s fail on it. "+
			"To encode JSON by that schema, add %[4]s %[3]s-%[2]s.\n", line, field, w.topic, flag)
	}
	if w.keys && r.Key != nil && !serde.FieldOf(r, true).NeedsRegistry(serde.Schema) {
		w.keys = false
		warn("key", "--key-subject")
	}
	if w.values && r.Value != nil && !serde.FieldOf(r, false).NeedsRegistry(serde.Schema) {
		w.values = false
		warn("value", "--subject")
	}
}
