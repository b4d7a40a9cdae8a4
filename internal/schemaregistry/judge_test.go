package schemaregistry

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/schemajudge"
)

// A round is a sequence of requests to an empty registry, with the answers of Confluent's.
type round struct {
	LastID int32 // of the default context, before the first step
	Steps  []step
}

type step struct{ Method, URL, Body, Answer string }

// answerOf returns the status and the body of a response, without times and without the wording of messages.
func answerOf(r Response) string {
	var body any
	if json.Unmarshal(r.Body, &body) != nil {
		return fmt.Sprint(r.Status, " ", string(r.Body))
	}
	items, isList := body.([]any)
	if !isList {
		items = []any{body}
	}
	for _, item := range items {
		if fields, ok := item.(object); ok {
			delete(fields, "ts")
			delete(fields, "message")
			if messages, ok := fields["messages"].([]any); ok {
				fields["messages"] = len(messages) > 0
			}
		}
	}
	return fmt.Sprint(r.Status, " ", jsonText(body))
}

// TestAnswersEqualTheJudges replays recorded rounds on two topics, of which one is compacted and read again at random points.
// To record other rounds, name a Confluent registry that is empty, and that nobody else uses:
//
//	QUIRE_TEST_REGISTRY=http://localhost:8081 QUIRE_TEST_SEED=2 go test ./internal/schemaregistry -run Judge
func TestAnswersEqualTheJudges(t *testing.T) {
	const file, roundsToRecord = "testdata/rounds.json.zst", 100
	if url := os.Getenv("QUIRE_TEST_REGISTRY"); url != "" {
		seed, err := strconv.ParseUint(cmp.Or(os.Getenv("QUIRE_TEST_SEED"), "1"), 10, 16)
		must.Succeed(t, err)
		must.Succeed(t, schemajudge.Write(file, recorder{t, url}.record(seed, roundsToRecord)))
	}
	rounds, err := schemajudge.Read[round](file)
	must.Succeed(t, err)
	counts := map[string]int{}
	for i, r := range rounds {
		replayRound(t, i, r, counts)
	}
	t.Log(jsonText(counts))
	if all := len(rounds) * len(rounds[0].Steps); counts["equal"] < all*3/4 {
		t.Errorf("only %d of %d answers were compared and equal", counts["equal"], all)
	}
}

func replayRound(t *testing.T, number int, r round, counts map[string]int) {
	random := rand.New(rand.NewPCG(uint64(number), 1))
	plain, compacted := newMemoryTopic(t), newMemoryTopic(t)
	for _, m := range []*memoryTopic{plain, compacted} {
		m.produce([]byte(jsonText(key{Type: noopKey, Subject: lastIDSubject})), []byte(jsonText(lastIDValue{r.LastID})))
	}
	diverged := false
	for i, s := range r.Steps {
		if random.IntN(8) == 0 {
			compacted.compactAndRestart()
		}
		before := len(plain.records)
		got := answerOf(plain.serve(s.Method, s.URL, s.Body))
		if other := answerOf(compacted.serve(s.Method, s.URL, s.Body)); other != got {
			t.Fatalf("round %d, step %d: %s %s %s\nwithout compaction: %s\nwith it: %s", number, i, s.Method, s.URL, s.Body, got, other)
		}
		switch {
		case diverged:
			counts["after the states diverged"]++
		case got == s.Answer:
			counts["equal"]++
		default:
			reason := intendedDifference(plain, s, got)
			if counts[cmp.Or(reason, "unexplained")]++; reason == "" {
				t.Errorf("round %d, step %d: %s %s %s\n got: %s\nwant: %s", number, i, s.Method, s.URL, s.Body, got, s.Answer)
			}
			diverged = len(plain.records) > before || (s.changes() && strings.HasPrefix(s.Answer, "20") && !sameVersion(got, s.Answer))
		}
	}
}

func (s step) path() string {
	path, _, _ := strings.Cut(s.URL, "?")
	return path
}

func (s step) isRegistration() bool {
	return s.Method == http.MethodPost && strings.HasSuffix(s.path(), "/versions") && !strings.HasPrefix(s.URL, "/compatibility")
}

func (s step) changes() bool {
	return s.Method == http.MethodPut || s.Method == http.MethodDelete || s.isRegistration()
}

// viewIn returns the zero value unless the answer is one version.
func viewIn(answer string) (view schemaView) {
	if body, ok := strings.CutPrefix(answer, "200 "); !ok || json.Unmarshal([]byte(body), &view) != nil {
		return schemaView{}
	}
	return view
}

func sameVersion(a, b string) bool {
	x, y := viewIn(a), viewIn(b)
	return x.ID != 0 && x.ID == y.ID && x.Version == y.Version
}

// intendedDifference returns why Quire's answer differs from the recorded one, or "".
func intendedDifference(m *memoryTopic, s step, got string) string {
	path, want := s.path(), s.Answer
	byID := strings.Contains(path, "/schemas/ids/")
	switch {
	case byID && strings.HasSuffix(path, "/schema") && strings.HasPrefix(want, "500") && strings.Contains(got, "40403"):
		return "Confluent fails on the text of an unknown id"
	case s.Method == http.MethodPost && deletedField.ReplaceAllString(want, "") == got:
		return "Confluent adds the field deleted to some answers"
	case (hasCode(got, codeNoSchema) || hasCode(got, codeNoSubject)) && hasCode(want, codeInvalidSchema) &&
		strings.Contains(s.Body, "references"):
		return "a lookup has references that cannot be used, and Quire answers that it found nothing"
	case s.isRegistration() && sameVersion(got, want) && viewIn(got).GUID != viewIn(want).GUID && strings.Contains(got, versionProperty):
		return "Confluent answers with the metadata and the GUID of the request, which the version does not have"
	case byID && m.hasAliasInContext(s.URL):
		return "Confluent looks for an id in the default context if the subject is an alias"
	case m.hasAmbiguousImport() && (s.Method == http.MethodPost || strings.Contains(path, "/schemas/")):
		return "an import replaced a version or gave a schema a second id, after which Confluent mixes up their ids"
	case s.isRegistration() && hasCode(got, codeInvalidSchema) && viewIn(want).ID != 0 && viewIn(want).Schema == "":
		return "Confluent imports an empty schema"
	case byID && slices.Equal(itemsOf(got), itemsOf(want)) && itemsOf(got) != nil:
		return "Quire sorts the subjects of an id"
	case s.Method == http.MethodGet && strings.Contains(path, "/schemas/") && sameContent(got, want):
		return "several versions have the schema, and each registry shows another"
	case path == "/contexts" && len(itemsOf(want)) > len(itemsOf(got)):
		return "Confluent creates a context for a registration that it refuses"
	case strings.HasSuffix(path, "/ids") && m.hasHadIDs(path, want):
		return "Confluent lists for a GUID an id that is permanently deleted"
	}
	return ""
}

var deletedField = regexp.MustCompile(`"deleted":\w+,`)

func hasCode(answer string, code int) bool {
	return strings.HasSuffix(answer, fmt.Sprintf(`{"error_code":%d}`, code))
}

// itemsOf returns the items of a list in order, or nil.
func itemsOf(answer string) (items []string) {
	var list []json.RawMessage
	if json.Unmarshal([]byte(strings.TrimPrefix(answer, "200 ")), &list) != nil {
		return nil
	}
	for _, item := range list {
		items = append(items, string(item))
	}
	slices.Sort(items)
	return items
}

func sameContent(a, b string) bool {
	content := func(answer string) string {
		view := viewIn(answer)
		view.Subject, view.Version, view.Deleted = "", 0, nil
		return jsonText(view)
	}
	return viewIn(a).GUID != "" && content(a) == content(b)
}

// hasHadIDs reports whether each id in an answer has at some time stood for the GUID of a path.
func (m *memoryTopic) hasHadIDs(path, answer string) bool {
	had := map[string]bool{}
	for _, r := range m.records {
		if k, err := decodeKey(string(r.Key)); err == nil && k.Type == schemaKey && r.Value != nil {
			if v, err := decodeVersion(k, string(r.Value)); err == nil && strings.Contains(path, v.guid.String()) {
				had[jsonText(object{"context": contextOf(v.subject), "id": v.id})] = true
			}
		}
	}
	items := itemsOf(answer)
	return len(items) > 0 && !slices.ContainsFunc(items, func(item string) bool { return !had[item] })
}

// hasAliasInContext reports whether the parameter subject of a URL is an alias in another context than the default.
func (m *memoryTopic) hasAliasInContext(url string) bool {
	c, err := newCall(acl.Session{}, Request{Method: http.MethodGet, URL: url})
	must.Succeed(m.t, err)
	subject := c.fullName(c.query.Get("subject"))
	return contextOf(subject) != defaultContext && m.state.configs[subject].Alias != ""
}

// hasAmbiguousImport reports whether a version has ever changed its id, or a schema has ever had two ids in a context at once.
func (m *memoryTopic) hasAmbiguousImport() bool {
	stored := map[key]*version{}
	for _, r := range m.records {
		k, err := decodeKey(string(r.Key))
		must.Succeed(m.t, err)
		if k.Type != schemaKey || r.Value == nil {
			delete(stored, k)
			continue
		}
		v, err := decodeVersion(k, string(r.Value))
		must.Succeed(m.t, err)
		for _, other := range stored {
			if other.id != v.id && (other.key() == k || (other.guid == v.guid && contextOf(other.subject) == contextOf(v.subject))) {
				return true
			}
		}
		stored[k] = v
	}
	return false
}
