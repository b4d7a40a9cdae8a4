package records

import (
	"context"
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
func findSubjects(ctx context.Context, a *client.Admin, registryURL, topic string) (w plainWarning) {
	ctx, cancel := context.WithTimeout(ctx, subjectPatience)
	defer cancel()
	registry, err := connect.OpenRegistry(a.Properties, registryURL)
	if err != nil {
		return w
	}
	defer registry.Close()
	if registry == nil {
		if !builtin.MayHaveSchemas(ctx, a) { // a broker without the registry may log its requests as errors
			return w
		}
		builtIn := builtin.NewRegistry(a)
		defer builtIn.Close()
		if builtIn.Find(ctx) != nil {
			return w
		}
		registry = builtIn.Registry
	}
	return plainWarning{topic, registry.HasSubject(ctx, topic+"-key"), registry.HasSubject(ctx, topic+"-value")}
}

func (w *plainWarning) check(stderr io.Writer, r *kgo.Record, line int) {
	warn := func(field, flag string) {
		fmt.Fprintf(stderr, "Warning: line %d: the %s has no schema id, so consumers that expect the subject %s-%[2]s fail on it. "+
			"To encode JSON by that schema, add %[4]s %[3]s-%[2]s.\n", line, field, w.topic, flag)
	}
	if w.keys && r.Key != nil && !fieldOf(r, true).NeedsRegistry(serde.Schema) {
		w.keys = false
		warn("key", "--key-subject")
	}
	if w.values && r.Value != nil && !fieldOf(r, false).NeedsRegistry(serde.Schema) {
		w.values = false
		warn("value", "--subject")
	}
}
