package schemaregistry

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

// A recorder asks a running registry.
type recorder struct {
	t   *testing.T
	url string
}

func (r recorder) send(method, url, body string) Response {
	req, err := http.NewRequestWithContext(r.t.Context(), method, r.url+url, strings.NewReader(body))
	must.Succeed(r.t, err)
	req.Header.Set("Content-Type", mediaType)
	req.Header.Set("Confluent-Accept-Unknown-Properties", "true")
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	must.Succeed(r.t, err)
	text, err := io.ReadAll(resp.Body)
	must.Succeed(r.t, errors.Join(err, resp.Body.Close()))
	return Response{Status: resp.StatusCode, Body: text}
}

func (r recorder) list(url string) (names []string) {
	must.Succeed(r.t, json.Unmarshal(r.send("GET", url, "").Body, &names))
	return names
}

func (r recorder) record(seed uint64, rounds int) (all []round) {
	if subjects := r.list("/subjects?deleted=true"); len(subjects) > 0 {
		r.t.Fatalf("recording deletes all subjects, so it needs an empty registry; this one has %d", len(subjects))
	}
	for i := range rounds {
		all = append(all, r.round(int(seed)*rounds+i))
	}
	return all
}

func (r recorder) round(number int) round {
	const requests = 80
	g := &generator{Rand: rand.New(rand.NewPCG(uint64(number), 0)), round: number}
	g.language, g.rare = pick(g, avro, protobuf, jsonSchema), pick(g, 3, 8, 30)
	var view schemaView
	must.Succeed(r.t, json.Unmarshal(r.send("POST", "/subjects/first/versions", recordSchema(number)).Body, &view))
	r.clear(nil)
	g.lastID = view.ID
	recorded := round{LastID: view.ID}
	var settings []string
	imports := false
	for range requests {
		method, path, body := g.request(imports)
		response := r.send(method, path, body)
		s := step{method, path, body, answerOf(response)}
		recorded.Steps, path = append(recorded.Steps, s), s.path()
		subject, isRegistration := strings.CutSuffix(strings.TrimPrefix(path, "/subjects/"), "/versions")
		switch {
		case response.Status != http.StatusOK:
		case method == "PUT":
			settings = append(settings, path)
			imports = imports || strings.Contains(body, importing)
		case method == "POST" && isRegistration && !strings.Contains(subject, "/"):
			must.Succeed(r.t, json.Unmarshal(response.Body, &view))
			g.guids, g.bodies = append(g.guids, view.GUID), append(g.bodies, [2]string{subject, body})
		}
	}
	r.clear(settings)
	return recorded
}

// clear empties the registry. settings has the paths of its configs and modes.
func (r recorder) clear(settings []string) {
	for _, kind := range []string{"/mode", "/config"} {
		for _, path := range settings {
			if strings.HasPrefix(path, kind) {
				r.send("DELETE", path, "")
			}
		}
	}
	for attempt := 0; ; attempt++ { // a subject can go only after those that refer to it
		subjects := r.list("/subjects?deleted=true")
		if len(subjects) == 0 {
			break
		} else if attempt > len(subjects)+10 {
			r.t.Fatal("cannot delete", subjects)
		}
		for _, subject := range subjects {
			r.send("DELETE", "/subjects/"+url.PathEscape(subject), "")
			r.send("DELETE", fmt.Sprintf("/subjects/%s?permanent=true", url.PathEscape(subject)), "")
		}
	}
	for _, context := range r.list("/contexts") {
		if context != defaultContext {
			r.send("DELETE", "/contexts/"+context, "")
		}
	}
}
