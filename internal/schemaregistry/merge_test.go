package schemaregistry

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/must"
)

func schemaChange(subject string, number, id int32, text string, references ...reference) change {
	c := content{language: avro, text: text, references: references}
	return (&version{content: c, subject: subject, number: number, id: id}).change()
}

func branchOf(t *testing.T, common, own []change) *Branch {
	b := NewBranch(int64(len(common)))
	for i, c := range slices.Concat(common, own) {
		k, value, err := c.encode()
		must.Succeed(t, err)
		b.See(&record.Record{Offset: record.Offset(i), Key: k, Value: value})
	}
	return b
}

// describeVersions has SUBJECT/VERSION=ID for each version, with its references and whether it is deleted.
func describeVersions(b *Branch) string {
	var all []string
	for _, subject := range sortedKeys(b.state, b.state.subjects, func(string) bool { return true }) {
		for _, v := range b.state.versions(subject, true) {
			text := fmt.Sprintf("%s/%d=%d", subject, v.number, v.id)
			for _, ref := range v.references {
				text += fmt.Sprintf(">%s/%d", ref.Subject, ref.Version)
			}
			if v.deleted {
				text += "(deleted)"
			}
			all = append(all, text)
		}
	}
	return strings.Join(all, " ")
}

func TestMerge(t *testing.T) {
	common := []change{schemaChange("a", 1, 1, "first")}
	late, live := schemaChange("a", 2, 2, "late"), schemaChange("a", 2, 9, "live")
	deletion := change{key{Type: deleteSubjectKey, Subject: "a"}, deleteSubjectValue{"a", 1}}
	readOnly := change{key{Type: modeKey, Subject: "a"}, modeValue{"a", "READONLY"}}
	for name, c := range map[string]struct {
		late, live     []change
		want, wantSaid string
	}{
		"no conflict":      {[]change{late}, nil, "a/1=1 a/2=2", "[] [] []"},
		"the same version": {[]change{late}, []change{live}, "a/1=1 a/2=9 a/3=2 a/4=9", "becomes version 3"},
		"a reference to a version that moves": {
			[]change{late, schemaChange("b", 1, 3, "refers", reference{"A", "a", 2})}, []change{live},
			"a/1=1 a/2=9 a/3=2 a/4=9 b/1=3>a/3", "becomes version 3",
		},
		"the same id":              {[]change{late}, []change{schemaChange("b", 1, 2, "other")}, "a/1=1 b/1=2", "whose id 2 is that of"},
		"a subject that is gone":   {[]change{late}, []change{deletion}, "a/1=1(deleted) a/2=2(deleted)", "[] [] []"},
		"a late deletion":          {[]change{deletion}, nil, "a/1=1", "the deletion of subject 'a'"},
		"a late deletion for good": {[]change{{key: common[0].key}}, nil, "a/1=1", "the deletion of version 1"},
		"a late mode":              {[]change{readOnly}, nil, "a/1=1", "the mode of 'a'"},
	} {
		from, into := branchOf(t, common, c.late), branchOf(t, common, c.live)
		m, err := NewMerge(from, into)
		must.Succeed(t, err)
		for _, r := range m.Records {
			r.Offset = record.Offset(into.state.position().Offset)
			into.See(&r)
		}
		got, said := describeVersions(into), fmt.Sprint(m.Moved, m.LeftOut, m.Clashes)
		if got != c.want || !strings.Contains(said, c.wantSaid) {
			t.Errorf("%s: got %q and %s, want %q and %q", name, got, said, c.want, c.wantSaid)
		}
		if again, err := NewMerge(from, into); err != nil || len(again.Records) > 0 {
			t.Errorf("%s: a second merge has %d records: %v", name, len(again.Records), err)
		}
	}
}
