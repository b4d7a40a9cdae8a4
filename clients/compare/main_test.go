package main

import (
	"slices"
	"testing"
)

func TestDifferences(t *testing.T) {
	kafka := facts{"api broker Vote": "versions 0-2", "setting topic a.b": "INT", "record New": "type 9 versions 0-0 flexible 0+", "record New.Field": "int8"}
	err := kafka.addMessage([]byte(`// A licence.
{"apiKey": 2, "type": "metadata", "name": "TopicRecord", "validVersions": "0-1", "flexibleVersions": "0+", "fields": [
	{"name": "Name", "type": "string", "versions": "0+"},
	{"name": "Pairs", "type": "[]Pair", "versions": "1+", "nullableVersions": "1+", "tag": "0", "default": null}],
 "commonStructs": [{"name": "Pair", "fields": [{"name": "epoch", "type": "int32", "versions": "0+", "tag": 1, "default": -1}]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	quire := facts{"record Topic": "type 2 versions 0-0 flexible 0+", "record Topic.Name": "string versions 0-1 position 1", "setting topic old": "INT"}
	got, known := differences(kafka, quire, documented("| `record *` |\n"+heading+"\n| `api * Vote` | Not `setting *` |\n\n## Next\n\n| `setting *` |\n"))
	want := []string{
		"missing  record New: type 9 versions 0-0 flexible 0+",
		"differs  record Topic: Kafka has type 2 versions 0-1 flexible 0+; Quire has type 2 versions 0-0 flexible 0+",
		"missing  record Topic.Pairs: []struct versions 1-1 tag 0 nullable",
		"missing  record Topic.Pairs.Epoch: int32 versions 1-1 tag 1 default -1",
		"missing  setting topic a.b: INT",
		"extra    setting topic old: INT",
	}
	if !slices.Equal(got, want) || known != 1 {
		t.Errorf("%d known differences, and %q", known, got)
	}
}
