package schemajudge

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// Ask puts the questions about each pair to the registry at a URL. It changes none of the registry's configs.
func Ask(ctx context.Context, url, schemaType string, pairs []Pair) ([]Case, error) {
	const requestsAtOnce = 2
	r := &registry{url: url, schemaType: schemaType}
	cases := make([]Case, len(pairs))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(requestsAtOnce)
	for i, pair := range pairs {
		group.Go(func() error {
			answers, err := r.ask(ctx, pair)
			if err != nil {
				return fmt.Errorf("%+v: %w", pair, err)
			}
			cases[i] = Case{pair, answers}
			return nil
		})
	}
	return cases, group.Wait()
}

type registry struct {
	url, schemaType string
	registered      sync.Map // from a subject to the text that it stores, which is empty after a refusal
}

// A request is the body of a request to register or to check a schema.
type request struct {
	SchemaType string      `json:"schemaType"`
	Schema     string      `json:"schema"`
	References []reference `json:"references,omitempty"`
}

type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// subject gives each request a subject of its own, so that no answer depends on an earlier question.
func (q request) subject(normalize bool) string {
	return fmt.Sprintf("judge-%.12x", sha256.Sum256(fmt.Append(nil, q, normalize)))
}

func (r *registry) ask(ctx context.Context, p Pair) (a Answers, err error) {
	var earlier, next request
	if earlier, a.Earlier, err = r.store(ctx, p.Earlier); err == nil && !a.Earlier.Refused {
		a.Formatted, err = r.formats(ctx, earlier, p.Formats)
	}
	if err != nil || p.New.Text == "" {
		return a, err
	}
	if next, a.New, err = r.store(ctx, p.New); err != nil || a.Earlier.Refused || a.New.Refused {
		return a, err
	}
	if a.Backward, err = r.reads(ctx, next, earlier); err != nil {
		return a, err
	}
	a.Forward, err = r.reads(ctx, earlier, next)
	return a, err
}

func (r *registry) formats(ctx context.Context, q request, formats []string) (map[string]string, error) {
	texts := map[string]string{}
	for _, format := range formats {
		var answer struct{ Schema string }
		err := r.call(ctx, http.MethodGet, "/subjects/"+q.subject(false)+"/versions/1?format="+format, nil, &answer)
		if err == nil {
			texts[format] = answer.Schema
		} else if !errors.Is(err, errRefused) {
			return nil, err
		}
	}
	return texts, nil
}

// store registers a version after its references. Each of them refers to all that precede it.
func (r *registry) store(ctx context.Context, v Version) (q request, s Stored, err error) {
	q.SchemaType = r.schemaType
	for _, source := range v.References {
		q.Schema = source.Text
		if stored, err := r.register(ctx, q, false); err != nil || stored == "" {
			return q, Stored{Refused: true}, err
		}
		q.References = append(q.References, reference{source.Name, q.subject(false), 1})
	}
	q.Schema = v.Text
	if s.Canonical, err = r.register(ctx, q, false); err != nil || s.Canonical == "" {
		return q, Stored{Refused: true}, err
	}
	s.Normalized, err = r.register(ctx, q, true)
	return q, s, err
}

// register returns the text that the registry stores, or nothing if it refuses the schema.
func (r *registry) register(ctx context.Context, q request, normalize bool) (string, error) {
	subject := q.subject(normalize)
	if stored, ok := r.registered.Load(subject); ok {
		return fmt.Sprint(stored), nil
	}
	var answer struct{ Schema string }
	err := r.call(ctx, http.MethodPost, fmt.Sprintf("/subjects/%s/versions?normalize=%t", subject, normalize), q, &answer)
	if errors.Is(err, errRefused) {
		return "", nil
	}
	if err == nil && answer.Schema == "" {
		err = r.call(ctx, http.MethodGet, "/subjects/"+subject+"/versions/1", nil, &answer)
	}
	if err == nil {
		r.registered.Store(subject, answer.Schema)
	}
	return answer.Schema, err
}

var errorType = regexp.MustCompile(`^\{errorType:["']?(\w+)`)

// reads asks whether the reader may follow the writer at the level BACKWARD.
func (r *registry) reads(ctx context.Context, reader, writer request) (Verdict, error) {
	var answer struct {
		Compatible bool `json:"is_compatible"`
		Messages   []string
	}
	err := r.call(ctx, http.MethodPost, "/compatibility/subjects/"+writer.subject(false)+"/versions/1?verbose=true", reader, &answer)
	if errors.Is(err, errRefused) {
		return Verdict{Failed: true}, nil
	}
	var codes []string
	for _, message := range answer.Messages {
		if match := errorType.FindStringSubmatch(message); match != nil {
			codes = append(codes, match[1])
		}
	}
	slices.Sort(codes)
	return Verdict{Incompatible: !answer.Compatible, Codes: slices.Compact(codes)}, err
}

// errRefused is an answer about the schema: it is invalid, or the registry's code fails on it. A failure of its store is not.
var errRefused = errors.New("the registry refuses the schema")

func (r *registry) call(ctx context.Context, method, path string, body, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var text []byte
	var err error
	if body != nil {
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(r.url, "/")+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	text, err = io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return err
	}
	if resp.StatusCode == http.StatusOK {
		return json.Unmarshal(text, answer)
	}
	var failure struct {
		Code int `json:"error_code"`
	}
	const invalidSchema = 42201
	if json.Unmarshal(text, &failure) == nil && (failure.Code == invalidSchema || failure.Code == http.StatusInternalServerError) {
		return errRefused
	}
	return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, text)
}
