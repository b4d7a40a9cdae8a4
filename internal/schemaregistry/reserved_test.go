package schemaregistry

import "testing"

func TestValidateFields(t *testing.T) {
	m := newMemoryTopic(t)
	m.expect("PUT", "/config", `{"validateFields":true,"compatibility":"NONE"}`, "true")
	reserving := func(names, language, text string) string {
		return jsonText(object{"schemaType": language, "schema": text, "metadata": object{"properties": object{reservedProperty: names}}})
	}
	for language, text := range map[string]string{
		avro:       `{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}`,
		protobuf:   `syntax = "proto3"; message R { int32 a = 1; }`,
		jsonSchema: `{"properties":{"a":{}}}`,
	} {
		url := "/subjects/" + language + "/versions"
		m.expect("POST", url, reserving("b, a", language, text), "40901", "the field a has a name", "rename the field")
		m.expect("POST", url, reserving("b, c", language, text), `"version":1`)
		m.expect("POST", url, reserving("b", language, text), "40901", "version 1 reserves the name c")
	}
	for text, answer := range map[string]string{
		`message M { int32 a = 1; oneof o { int32 b = 1; } }`:                                    "the name or the number of another field",
		`message M { message N { google.protobuf.Duration d = 1; } }`:                            "no file that the schema imports",
		`message M { map<string, Unknown> m = 1; }`:                                              "no file that the schema imports",
		`import "google/protobuf/duration.proto"; message M { google.protobuf.Duration d = 1; }`: `"version":1`,
	} {
		m.expect("POST", "/subjects/p/versions", jsonText(object{"schemaType": protobuf, "schema": `syntax = "proto3"; ` + text}), answer)
	}
}

func TestAnExplainedVerdictIsThatOfARegistration(t *testing.T) {
	m := newMemoryTopic(t)
	m.expect("PUT", "/config", `{"compatibilityGroup":"major"}`, "major")
	m.expect("POST", "/subjects/s/versions", `{"schema":"\"int\"","metadata":{"properties":{"major":"1"}}}`, `"id":1`)
	const other = `{"schema":"\"string\""}`
	m.expect("POST", "/compatibility/subjects/s/versions", other, `"is_compatible":true`)
	m.expect("POST", "/compatibility/subjects/s/versions?explain=true", other, `"is_compatible":false`)
	m.expect("POST", "/subjects/s/versions", other, "40901")
}
