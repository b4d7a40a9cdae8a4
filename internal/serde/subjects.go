package serde

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/sync/errgroup"
)

// A SubjectSummary describes a subject by its latest version.
type SubjectSummary struct {
	Subject       string `json:"subject"`
	Version       int    `json:"version,omitempty"`
	ID            int    `json:"id,omitempty"`
	Type          string `json:"type,omitempty"`
	Compatibility string `json:"compatibility,omitempty"`
	// Error says why the registry has not described the subject.
	Error string `json:"error,omitempty"`
}

// Summarize describes subjects, with two requests for each. It fails only if the registry is unavailable.
func (r *Registry) Summarize(ctx context.Context, subjects []string) ([]SubjectSummary, error) {
	if err := r.usable(); err != nil {
		return nil, err
	}
	const requestsMax = 8
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(requestsMax)
	all := make([]SubjectSummary, len(subjects))
	for i, subject := range subjects {
		group.Go(func() error {
			all[i].Subject = subject
			err := registryError(r.summarize(ctx, &all[i]), fmt.Sprintf("subject %.100q", subject))
			if err != nil && !errors.Is(err, errUnavailable) {
				all[i].Error = err.Error()
				return nil
			}
			return err
		})
	}
	return all, group.Wait()
}

func (r *Registry) summarize(ctx context.Context, s *SubjectSummary) error {
	var latest sr.SubjectSchema
	err := r.client.Do(ctx, http.MethodGet, "/subjects/"+pathSegment(s.Subject)+"/versions/latest", nil, &latest)
	if err != nil {
		return err
	}
	s.Version, s.ID, s.Type = latest.Version, latest.ID, latest.Type.String()
	s.Compatibility, err = r.Compatibility(ctx, s.Subject)
	return err
}

// HasSubject reports whether the registry says that a subject has a version. r may be nil.
func (r *Registry) HasSubject(ctx context.Context, subject string) bool {
	exists, err := r.FindSubject(ctx, subject)
	return err == nil && exists
}

// FindSubject is HasSubject, but fails unless the registry has said yes or no.
func (r *Registry) FindSubject(ctx context.Context, subject string) (exists bool, _ error) {
	if r == nil || r.unusable != nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	versions, err := r.client.SubjectVersions(ctx, subject)
	err = registryError(err, fmt.Sprintf("subject %.100q", subject))
	if errors.Is(err, errMissing) {
		return false, nil
	}
	return len(versions) > 0, err
}

// pathSegment escapes a subject. The client would resolve "." and ".." as it does in the path of a file.
func pathSegment(subject string) string {
	if subject == "." || subject == ".." {
		return strings.Repeat("%2E", len(subject))
	}
	return url.PathEscape(subject)
}

// Compatibility returns the level that applies to a subject, or the registry's default for "".
// Its errors are those of package sr.
func (r *Registry) Compatibility(ctx context.Context, subject string) (level string, err error) {
	var config struct{ CompatibilityLevel string }
	err = r.setting(ctx, "/config", subject, &config)
	return config.CompatibilityLevel, err
}

// Mode returns the mode that applies to a subject, or "" if the registry has no modes. Its errors are those of package sr.
func (r *Registry) Mode(ctx context.Context, subject string) (string, error) {
	var mode struct{ Mode string }
	err := r.setting(ctx, "/mode", subject, &mode)
	if isNotFound(err) {
		return "", nil
	}
	return mode.Mode, err
}

// setting reads the config or the mode of a subject. Some registries ignore defaultToGlobal, so it then reads the default itself.
func (r *Registry) setting(ctx context.Context, path, subject string, into any) error {
	if err := r.usable(); err != nil {
		return err
	}
	if subject != "" {
		err := r.client.Do(sr.WithParams(ctx, sr.DefaultToGlobal), http.MethodGet, path+"/"+pathSegment(subject), nil, into)
		if !isNotFound(err) {
			return err
		}
	}
	return r.client.Do(ctx, http.MethodGet, path, nil, into)
}

func isNotFound(err error) bool {
	refusal, refused := errors.AsType[*sr.ResponseError](err)
	return refused && refusal.StatusCode == http.StatusNotFound
}

// A SubjectVersion is one version of a subject, with the subject's other versions and settings.
type SubjectVersion struct {
	Subject       string `json:"subject,omitempty"`
	Version       int    `json:"version,omitempty"`
	Versions      []int  `json:"versions,omitempty"`
	Compatibility string `json:"compatibility,omitempty"`
	Mode          string `json:"mode,omitempty"`

	ID   int    `json:"id"`
	Type string `json:"type"`
	// References name their subjects in full, with the context.
	References []sr.SchemaReference `json:"references"`
	Schema     string               `json:"schema"`
}

// VersionOf converts a schema as the registry returns it. It leaves out what belongs to the whole subject.
func VersionOf(s sr.SubjectSchema) SubjectVersion {
	v := SubjectVersion{
		Subject: s.Subject, Version: s.Version, ID: s.ID, Type: s.Type.String(), Schema: s.Schema.Schema,
		References: []sr.SchemaReference{},
	}
	for _, reference := range s.References {
		reference.Subject = inContextOf(s.Subject, reference.Subject)
		v.References = append(v.References, reference)
	}
	return v
}

// DescribeVersion returns a version of a subject; -1 means the latest. Its errors are those of package sr.
func (r *Registry) DescribeVersion(ctx context.Context, subject string, version int) (v SubjectVersion, _ error) {
	if err := r.usable(); err != nil {
		return v, err
	}
	s, err := r.client.SchemaByVersion(ctx, subject, version)
	if err != nil {
		return v, err
	}
	v = VersionOf(s)
	if v.Versions, err = r.client.SubjectVersions(ctx, v.Subject); err != nil {
		return v, err
	}
	slices.Sort(v.Versions)
	if v.Compatibility, err = r.Compatibility(ctx, v.Subject); err != nil {
		return v, err
	}
	v.Mode, err = r.Mode(ctx, v.Subject)
	return v, err
}

// Readable formats the text of a schema for a person, with a final newline. A registry stores Avro and JSON Schema on one line.
func Readable(text string) string {
	const indentationMax = 8 << 20
	var indented bytes.Buffer
	if indentationOf(text) <= indentationMax && json.Indent(&indented, []byte(text), "", "  ") == nil {
		text = indented.String()
	}
	return strings.TrimSpace(text) + "\n"
}

// indentationOf estimates the spaces that indenting adds to JSON. They grow with the square of its depth.
func indentationOf(text string) (spaces int64) {
	depth, inString := int64(0), false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == '{' || c == '[':
			depth++
			spaces += 4 * depth // of its first line and its last
		case c == '}' || c == ']':
			depth--
		case c == ',':
			spaces += 2 * depth
		}
	}
	return spaces
}
