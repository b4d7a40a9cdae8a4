package rest

import (
	"cmp"
	"context"
	"slices"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/serde"
)

// subjectsMax bounds the list of subjects. The form takes any other by its name.
const subjectsMax = 5000

// topicSubject matches the subject of a topic's keys or values, in any context of the registry.
var topicSubject = lazy.Regexp(`^(?::\.[^:]*:)?(.+)-(?:key|value)$`)

// hidesSubject reports whether a subject is named after a topic that the caller may not describe. keeps I3
func (c *call) hidesSubject(subject string) bool {
	m := topicSubject().FindStringSubmatch(subject)
	return m != nil && !c.seesTopic(m[1])
}

// callersRegistry returns nil if there is no registry. The built-in one is asked as the caller, and without the cache that all
// callers share. keeps I3
func (c *call) callersRegistry() *serde.Registry {
	r := c.node.Schemas()
	if r.IsBuiltIn() {
		r = serde.NewBuiltInRegistry(c.node.BuiltInRegistry(c.session))
		context.AfterFunc(c.ctx, r.Close)
	}
	return r
}

var errNoRegistry = badRequest("no schema registry is configured: set schema.registry.listener on the brokers, " +
	"or set console.schema.registry.url with quire cluster config")

func (c *call) registry() (*serde.Registry, error) {
	if _, err := c.topic(); err != nil {
		return nil, err
	}
	if r := c.callersRegistry(); r != nil {
		return r, nil
	}
	return nil, errNoRegistry
}

func (c *call) encoder(subject, message string) (*serde.Encoder, error) {
	if c.hidesSubject(subject) {
		return nil, c.forbidden(acl.Describe, acl.Topic, topicSubject().FindStringSubmatch(subject)[1])
	}
	registry, err := c.registry()
	if err != nil {
		return nil, err
	}
	e, err := registry.Encoder(c.ctx, subject, message)
	if err != nil {
		return nil, badRequest("%v", err)
	}
	return e, nil
}

// encodeRecord turns JSON into the bytes of a subject's latest schema, for the produce form.
func encodeRecord(c *call) (any, error) {
	var body struct{ Subject, Message, JSON string }
	_, err := c.topic()
	if err = cmp.Or(err, c.decode(&body)); err != nil {
		return nil, err
	}
	e, err := c.encoder(body.Subject, body.Message)
	if err != nil {
		return nil, err
	}
	data, err := e.Encode([]byte(body.JSON))
	if err != nil {
		return nil, badRequest("%v", err)
	}
	return map[string]any{"bytes": data, "schemaId": e.ID, "version": e.Version, "format": e.Format}, nil
}

func listSubjects(c *call) (any, error) {
	registry, err := c.registry()
	if err != nil {
		return nil, err
	}
	subjects, err := registry.Subjects(c.ctx)
	if err != nil {
		return nil, badRequest("%v", err)
	}
	subjects = slices.DeleteFunc(subjects, c.hidesSubject)
	return map[string]any{"subjects": append([]string{}, subjects[:min(len(subjects), subjectsMax)]...), "total": len(subjects)}, nil
}

func showTemplate(c *call) (any, error) {
	e, err := c.encoder(c.query.Get("subject"), c.query.Get("message"))
	if err != nil {
		return nil, err
	}
	text, err := e.Template()
	if err != nil {
		return nil, badRequest("%v", err)
	}
	return map[string]any{"json": string(text), "messages": e.Messages(), "schemaId": e.ID, "version": e.Version, "format": e.Format}, nil
}

// describeSchema goes by a record, so that a caller gets only the schemas of what it may read.
func describeSchema(c *call) (any, error) {
	isKey := c.choice("of", "value", "key") == "key"
	return c.withRecord(func(t *metadata.Topic, _ int32, _ record.Entry, r *record.Record) (any, error) {
		d, err := c.callersRegistry().Describe(c.ctx, fieldOf(t.Name, r, isKey))
		if err != nil {
			return nil, badRequest("its schema cannot be shown: %v", err)
		}
		d.Subjects = slices.DeleteFunc(d.Subjects, c.hidesSubject)
		return d, nil
	})
}
