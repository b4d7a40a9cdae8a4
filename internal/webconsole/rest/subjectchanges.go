package rest

import (
	"cmp"
	"errors"
	"math"
	"net/http"
	"net/url"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/admin/plan"
)

// changedSubject returns the subject of the parameter name, and a client that has the caller's ACLs.
// An external registry cannot be changed, because it would see only the console's own login. keeps I3
func (c *call) changedSubject() (string, *sr.Client, error) {
	name, registry, err := c.subject()
	if err != nil {
		return "", nil, err
	}
	if !registry.IsBuiltIn() {
		return "", nil, badRequest("the console changes only the built-in schema registry: use quire schema --schema-registry URL")
	}
	api, err := registry.Client()
	return name, api, err
}

// checkSchema says whether the schema of the body could be registered, and whether it is already.
func checkSchema(c *call) (any, error) {
	const asForRegistration = -2
	name, api, err := c.changedSubject()
	var proposed sr.Schema
	if err = cmp.Or(err, c.decode(&proposed)); err != nil {
		return nil, err
	}
	explained := sr.WithParams(c.ctx, sr.RawParams(url.Values{"explain": {"true"}}))
	result, err := api.CheckCompatibility(explained, name, asForRegistration, proposed)
	if err != nil {
		return nil, changeFailure(err)
	}
	verdict := map[string]any{"compatible": result.Is, "problems": append([]string{}, result.Messages...)}
	found, err := api.LookupSchema(c.ctx, name, proposed)
	if manage.HasSchemaStatus(err, http.StatusNotFound) || manage.HasSchemaStatus(err, http.StatusUnprocessableEntity) {
		return verdict, nil
	} else if err != nil {
		return nil, changeFailure(err)
	}
	versions, err := api.SubjectVersions(c.ctx, name)
	if err != nil {
		return nil, changeFailure(err)
	}
	verdict["existing"] = map[string]int{"version": found.Version, "latest": slices.Max(append(versions, found.Version))}
	return verdict, nil
}

func registerSchema(c *call) (any, error) {
	name, api, err := c.changedSubject()
	var proposed sr.Schema
	if err = cmp.Or(err, c.decode(&proposed)); err != nil {
		return nil, err
	}
	var added sr.SubjectSchema
	if err := api.Do(c.ctx, http.MethodPost, "/subjects/"+url.PathEscape(name)+"/versions", proposed, &added); err != nil {
		return nil, changeFailure(err)
	}
	return map[string]int{"version": added.Version, "id": added.ID}, nil
}

func proposeSchemaDeletion(c *call) (*proposal, error) {
	version := int(c.number("version", 0, 1, math.MaxInt32))
	name, api, err := c.changedSubject()
	if err != nil {
		return nil, err
	}
	versions, err := api.SubjectVersions(c.ctx, name)
	if err != nil {
		return nil, changeFailure(err)
	}
	if versions = slices.DeleteFunc(versions, func(v int) bool { return version != 0 && v != version }); len(versions) == 0 {
		return nil, notFound("subject %.200q has no version %d", name, version)
	}
	return &proposal{Preview: plan.SchemaDeletion(name, versions, c.topicsThatValidate(name))}, nil
}

// deleteSchemas deletes a subject, or one version of it, softly. So its records can still be decoded.
func deleteSchemas(c *call) (any, error) {
	version := int(c.number("version", 0, 1, math.MaxInt32))
	name, api, err := c.changedSubject()
	if err != nil {
		return nil, err
	}
	deleted := []int{version}
	if version == 0 {
		deleted, err = api.DeleteSubject(c.ctx, name, sr.SoftDelete)
	} else {
		err = api.DeleteSchema(c.ctx, name, version, sr.SoftDelete)
	}
	if err != nil {
		return nil, changeFailure(err)
	}
	return map[string][]int{"versions": deleted}, nil
}

func setCompatibility(c *call) (any, error) {
	name, api, err := c.changedSubject()
	var body struct {
		Level sr.CompatibilityLevel `json:"compatibility"`
	}
	if err = cmp.Or(err, c.decode(&body)); err != nil {
		return nil, err
	}
	if body.Level == 0 {
		return nil, badRequest("compatibility is missing: expected a level such as BACKWARD")
	}
	if err := api.SetCompatibility(c.ctx, sr.SetCompatibility{Level: body.Level}, name)[0].Err; err != nil {
		return nil, changeFailure(err)
	}
	return body, nil
}

func changeFailure(err error) error {
	if refusal, refused := errors.AsType[*sr.ResponseError](err); refused {
		return Errorf(refusal.StatusCode, "%.2000s", refusal.Message)
	}
	return registryFailure(err)
}
