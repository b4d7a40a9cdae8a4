package schemaregistry

import (
	"bytes"
	"cmp"
	"context"
	"io"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/serde/schema"
)

// viewBytes is about what a listed schema takes besides its text.
const viewBytes = 256

// A workspace is the memory of one run of a route. The first schema that the run parses stays, and each later one replaces the last.
type workspace struct {
	ctx   context.Context
	claim memory.Claim
	first int64
	// err fails the run, whatever the route has made of a schema that it could not parse.
	err error
}

func (w *workspace) reserve(language, text string, sources []schema.Source) error {
	bytes := w.first + schema.ParsedBytes(language, schema.Source{Text: text}) + schema.ParsedBytes(language, sources...)
	w.first = cmp.Or(w.first, bytes)
	if bytes > schema.FreeBytes && w.err == nil {
		w.err = w.claim.GrowTo(w.ctx, bytes)
	}
	return w.err
}

// A schemaList is a response that is encoded while it is sent. Its texts are those of the state, unless they were formatted.
type schemaList struct {
	views     []schemaView
	formatted bool
}

// sizes returns about how long the encoding is, and what stays in memory while it is streamed.
func (l *schemaList) sizes() (encoded, streamed int) {
	longest := 0
	for _, v := range l.views {
		encoded += viewBytes + len(v.Schema)*5/4 // quotes are escaped
		longest = max(longest, len(v.Schema))
	}
	if l.formatted {
		return encoded, encoded
	}
	return encoded, len(l.views)*viewBytes + 4*longest
}

func (l *schemaList) writeTo(w io.Writer) error {
	if _, err := io.WriteString(w, "["); err != nil {
		return err
	}
	for i, view := range l.views {
		text, err := marshal(view)
		if err != nil {
			return err
		}
		if i < len(l.views)-1 {
			text = append(text, ',')
		}
		if _, err := w.Write(text); err != nil {
			return err
		}
	}
	_, err := io.WriteString(w, "]")
	return err
}

// whole encodes the list of a response, for a caller that cannot take a stream.
func (r *Registry) whole(ctx context.Context, response Response) Response {
	if response.list == nil {
		return response
	}
	size, _ := response.list.sizes()
	claim := r.options.Memory.Schemas.Claim()
	defer claim.Release()
	if err := claim.GrowTo(ctx, 3*int64(size)); err != nil { // a Kafka response copies it twice
		guard.NoteMemoryRefusal(ctx, r.options.Log, err)
		return failure(err)
	}
	body := bytes.NewBuffer(make([]byte, 0, size))
	if err := response.list.writeTo(body); err != nil {
		return failure(err)
	}
	return Response{Status: response.Status, Body: body.Bytes()}
}

// heldBytes is what a response keeps in memory while it is sent.
func (r Response) heldBytes() int {
	if r.list == nil {
		return len(r.Body)
	}
	_, streamed := r.list.sizes()
	return streamed
}
