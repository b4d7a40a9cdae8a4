package schemaregistry

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
)

// A generator makes the requests of one round. It draws from few names and schemas, so that requests meet each other's effects.
// Names and schemas have the number of the round, so that a registry's caches carry nothing from one round to the next.
type generator struct {
	*rand.Rand
	round    int
	lastID   int32 // of the default context, before the round
	language string
	rare     int // one choice in so many is unusual
	// From the answers so far:
	guids  []string
	bodies [][2]string // the subject and the body of each registration
}

func pick[T any](g *generator, options ...T) T { return options[g.IntN(len(options))] }

func (g *generator) rarely() bool { return g.IntN(g.rare) == 0 }

func (g *generator) context() string { return fmt.Sprint(pick(g, ".x", ".x", ".y"), g.round) }

func (g *generator) subject() string {
	if len(g.bodies) > 0 && g.IntN(2) == 0 {
		return pick(g, g.bodies...)[0]
	}
	name := fmt.Sprint(pick(g, "a", "a", "b", "lib"), g.round)
	switch {
	case g.IntN(4) == 0:
		return joinName(g.context(), name)
	case g.IntN(40) == 0:
		return ":.:" + name
	}
	return name
}

// scope returns the end of the path of a config or a mode.
func (g *generator) scope() string {
	return pick(g, "", "", "/"+g.subject(), "/"+g.subject(), "/"+g.subject(), "/:"+g.context()+":", pick(g, "/"+allContexts, "/:.:"))
}

func (g *generator) version() string {
	if g.IntN(20) == 0 {
		return pick(g, "0", "-1", "-2", "x", "99", "2147483648")
	}
	return pick(g, "1", "1", "1", "2", "2", "3", "latest", "latest")
}

func (g *generator) id(spread int32) int32 {
	return pick(g, g.lastID, g.lastID, 0) + 1 + g.Int32N(spread)
}

// query returns some of the parameters.
func (g *generator) query(parameters ...string) string {
	var chosen []string
	for _, p := range parameters {
		if g.IntN(3) == 0 {
			chosen = append(chosen, p)
		}
	}
	return strings.TrimSuffix("?"+strings.Join(chosen, "&"), "?")
}

func (g *generator) format() string {
	return "format=" + pick(g, "resolved", "serialized", "ignore_extensions", "other")
}

func (g *generator) paging() string {
	return pick(g, "offset=1", "limit=1", "offset=1&limit=2", "limit=-1", "offset=0", "offset=9")
}

func (g *generator) prefix() string {
	return "subjectPrefix=" + pick(g, "", "a", ":*:", ":*:a", ":"+g.context()+":", g.subject(), ":.:")
}

func (g *generator) metadata() object {
	switch g.IntN(8) {
	case 0:
		return object{}
	case 1:
		return object{"properties": object{versionProperty: pick(g, "0", "1", "2", "3")}}
	case 2, 3:
		return object{"properties": object{reservedProperty: pick(g, "f", "g, h", "h")}}
	case 4:
		return object{"tags": object{"f": []string{"T", pick(g, "A", "U")}}, "properties": object{"k": "1"}, "sensitive": []string{"k"}}
	}
	return object{"properties": object{pick(g, "k", "k", "l"): pick(g, "1", "2")}}
}

type object = map[string]any

func jsonText(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// schema returns a text with some of the fields f and g. The type Lib is defined by a library, and used by a schema with a reference.
func (g *generator) schema(language string, isLibrary, refers bool) string {
	name := "R"
	if isLibrary {
		name = "Lib"
	}
	var fields []string
	for _, field := range pick(g, "f", "f", "fg", "gf", "g") {
		isText := g.IntN(6) == 0
		kind := map[bool]string{false: "int", true: "string"}[isText]
		fields = append(fields, map[string]string{
			avro:       fmt.Sprintf(`{"type":%q,"name":"%c"}`, kind, field),
			protobuf:   fmt.Sprintf("%s %c = %d;", strings.Replace(kind, "int", "int32", 1), field, field-'e'),
			jsonSchema: fmt.Sprintf(`"%c":{"type":%q}`, field, strings.Replace(kind, "int", "integer", 1)),
		}[language])
	}
	space, imports := pick(g, "", " "), ""
	if refers {
		imports = `import "Lib";`
		fields = append(fields, map[string]string{
			avro: `{"name":"lib","type":["null","Lib"],"default":null}`, protobuf: "Lib lib = 9;", jsonSchema: `"lib":{"$ref":"Lib"}`,
		}[language])
	}
	switch language {
	case avro:
		return fmt.Sprintf(`{"type":"record",%s"name":%q,"doc":"%d","fields":[%s]}`, space, name, g.round, strings.Join(fields, ","))
	case protobuf:
		return fmt.Sprintf(`syntax = "proto3"; package p%d; %s message %s {%s}`, g.round, imports, name, strings.Join(fields, space))
	}
	return fmt.Sprintf(`{"type":"object",%s"title":"%s%d","properties":{%s},"additionalProperties":false}`,
		space, name, g.round, strings.Join(fields, ","))
}

// schemaRequest returns a subject and a body, which are often those of an earlier registration.
func (g *generator) schemaRequest() (subject, body string) {
	subject = g.subject()
	if len(g.bodies) > 0 && g.IntN(3) == 0 {
		earlier := pick(g, g.bodies...)
		return pick(g, earlier[0], earlier[0], subject), earlier[1]
	}
	if g.IntN(40) == 0 {
		return subject, pick(g, "", "{", "[]", "{}", `{"schema":"?"}`, `{"schema":"\"int\"","schemaType":"XML"}`, `{"schema":{}}`)
	}
	language := g.language
	if g.IntN(30) == 0 {
		language = pick(g, avro, protobuf, jsonSchema)
	}
	isLibrary := strings.Contains(subject, "lib")
	refers := !isLibrary && g.IntN(4) == 0
	r := object{"schema": g.schema(language, isLibrary, refers)}
	if language != avro || g.IntN(2) == 0 {
		r["schemaType"] = language
	}
	if refers {
		library := fmt.Sprint(pick(g, "", "", "", "", ":.:", ":"+g.context()+":"), "lib", g.round)
		r["references"] = []reference{{"Lib", library, pick[int32](g, 1, 1, 1, 2, latest)}}
	}
	if g.rarely() {
		r["metadata"] = g.metadata()
		if g.IntN(5) == 0 {
			r = object{"metadata": r["metadata"]}
		}
	}
	if g.rarely() {
		r["version"] = pick(g, latest, latest, 0, 1, 2, 3)
	}
	return subject, jsonText(r)
}

func (g *generator) config() string {
	config := object{}
	for range 1 + g.IntN(2) {
		options := []object{
			{"compatibility": pick(g, levels...)}, {"compatibility": pick(g, "NONE", "none", "NONE", "SOME")},
			{"normalize": pick(g, true, true, false)}, {"validateFields": pick(g, true, true, false)},
			{"compatibilityGroup": "k"}, {"compatibilityPolicy": pick(g, "STRICT", lenient)}, {"validateNewSchemas": pick(g, true, false)},
			{pick(g, "defaultMetadata", "overrideMetadata"): g.metadata()},
			{pick(g, "compatibility", "normalize", "alias", "defaultMetadata", "compatibilityGroup"): nil},
		}
		for name, value := range pick(g, options...) {
			config[name] = value
		}
	}
	return jsonText(config)
}

// request returns the next request. imports says whether a mode was set to IMPORT.
func (g *generator) request(imports bool) (method, url, body string) {
	subject, body := g.schemaRequest()
	path := "/subjects/" + subject
	if context, name := splitName(subject); context != defaultContext && g.IntN(4) == 0 {
		path = "/contexts/" + context + "/subjects/" + name
	}
	switch n := g.IntN(100); {
	case n < 32:
		return "POST", path + "/versions" + pick(g, "", "", g.query("normalize=true", g.format())), g.withID(body, imports)
	case n < 40:
		return "POST", path + g.query("normalize=true", "deleted=true", g.format()), body
	case n < 46:
		path = "/compatibility/subjects/" + subject + "/versions" + pick(g, "", "/"+g.version())
		return "POST", path + g.query("normalize=true", "verbose=true"), body
	case n < 52:
		return "DELETE", path + "/versions/" + g.version() + g.query("permanent=true"), ""
	case n < 56:
		return "DELETE", path + g.query("permanent=true"), ""
	case n < 61:
		return "PUT", "/config" + g.scope(), g.config()
	case n < 62:
		return "PUT", "/config/" + g.subject(), jsonText(object{"alias": subject})
	case n < 65:
		unusual := pick[any](g, readOnly, readOnlyOverride, forwarding, nil, "readwrite", "?")
		mode := pick[any](g, importing, importing, importing, readWrite, unusual, unusual)
		return "PUT", "/mode" + g.scope() + g.query("force=true"), jsonText(object{"mode": mode})
	case n < 68:
		return "DELETE", pick(g, "/config"+g.scope(), "/mode"+g.scope()+g.query("recursive=true"), "/contexts/"+g.context()), ""
	}
	return "GET", g.read(path), ""
}

// withID often adds an id and a version to a body if a mode was set to IMPORT, and otherwise rarely.
func (g *generator) withID(body string, imports bool) string {
	var r object
	if json.Unmarshal([]byte(body), &r) != nil || g.IntN(60) >= map[bool]int{false: 1, true: 30}[imports] {
		return body
	}
	r["id"] = g.lastID + 1 + g.Int32N(12)
	if g.IntN(2) == 0 {
		r["version"] = 1 + g.IntN(6)
	}
	return jsonText(r)
}

func (g *generator) read(subjectPath string) string {
	byID := fmt.Sprint("/schemas/ids/", g.id(5))
	subject := "subject=" + pick(g, g.subject(), g.subject(), ":"+g.context()+":")
	byGUID := "/schemas/guids/" + guid{}.String()
	if len(g.guids) > 0 {
		byGUID = "/schemas/guids/" + pick(g, g.guids...)
	}
	version := subjectPath + "/versions/" + g.version()
	below := pick(g, "", "", "", "/contexts/"+g.context())
	return pick(g,
		below+byID+g.query(subject, g.format(), "fetchMaxId=true", "referenceFormat=qualified"),
		byID+g.query(subject),
		byID+"/schema"+g.query(subject, g.format()),
		byID+pick(g, "/subjects", "/versions")+g.query(subject, "deleted=true"),
		byGUID+pick(g, g.query(g.format()), "/ids"),
		below+"/schemas"+g.query(g.prefix(), "deleted=true", "latestOnly=true", "aliases=true", g.paging()),
		below+"/subjects"+g.query(g.prefix(), "deleted=true", "deletedOnly=true", g.paging()),
		subjectPath+"/versions"+g.query("deleted=true", "deletedOnly=true", g.paging()),
		version+g.query("deleted=true", g.format(), "referenceFormat=qualified"),
		version+"/schema"+g.query("deleted=true", g.format()),
		version+"/referencedby"+g.query("deleted=true", g.paging()),
		subjectPath+"/metadata"+g.query("key=k&value="+pick(g, "1", "2"), "key="+versionProperty+"&value=2", "deleted=true", g.format()),
		below+"/config"+g.scope()+g.query("defaultToGlobal=true"),
		below+"/mode"+g.scope()+g.query("defaultToGlobal=true"),
		"/contexts"+g.query("contextPrefix=.x", g.paging()),
	)
}
