package schemaregistry

import (
	"net/http"
	"strings"
	"sync"
)

// apiVersion is the release of Confluent's registry whose API this is. Tools decide by it which routes they can use.
const apiVersion = "8.3.1"

// A need says how much a route must know of the topic.
type need int

const (
	currentCopy need = iota
	anyCopy          // a success may come from a copy that is behind, unless the request is for the latest version
	nothing
)

// A route is a method and a path of the API. A segment "{}" matches any text, and a last segment "..." any rest of a path.
type route struct {
	method string
	path   []string
	needs  need
	handle func(*call) (any, error)
}

var routes = sync.OnceValue(func() (all []route) {
	add := func(pattern string, needs need, handle func(*call) (any, error)) {
		method, path, _ := strings.Cut(pattern, " ")
		all = append(all, route{method, strings.FieldsFunc(path, func(r rune) bool { return r == '/' }), needs, handle})
	}
	add("GET /schemas/ids/{}", anyCopy, schemaByID)
	add("GET /schemas/ids/{}/schema", anyCopy, textByID)
	add("GET /schemas/ids/{}/subjects", currentCopy, subjectsByID)
	add("GET /schemas/ids/{}/versions", currentCopy, versionsByID)
	add("GET /schemas/guids/{}", anyCopy, schemaByGUID)
	add("GET /schemas/guids/{}/ids", currentCopy, idsByGUID)
	add("GET /schemas", currentCopy, listSchemas)
	add("GET /schemas/types", nothing, fixed([]string{jsonSchema, protobuf, avro}))

	add("GET /subjects", currentCopy, listSubjects)
	add("POST /subjects/{}", currentCopy, lookUpSchema)
	add("DELETE /subjects/{}", currentCopy, deleteSubject)
	add("GET /subjects/{}/metadata", currentCopy, versionByMetadata)
	add("GET /subjects/{}/versions", currentCopy, listVersions)
	add("POST /subjects/{}/versions", currentCopy, register)
	add("GET /subjects/{}/versions/{}", anyCopy, showVersion)
	add("DELETE /subjects/{}/versions/{}", currentCopy, deleteVersion)
	add("GET /subjects/{}/versions/{}/schema", currentCopy, showText)
	add("GET /subjects/{}/versions/{}/referencedby", currentCopy, listReferrers)
	add("POST /compatibility/subjects/{}/versions", currentCopy, testCompatibility)
	add("POST /compatibility/subjects/{}/versions/{}", currentCopy, testCompatibility)

	for _, scope := range []string{"", "/{}"} {
		add("GET /config"+scope, currentCopy, showConfig)
		add("PUT /config"+scope, currentCopy, setConfig)
		add("DELETE /config"+scope, currentCopy, deleteConfig)
		add("GET /mode"+scope, currentCopy, showMode)
		add("PUT /mode"+scope, currentCopy, setMode)
		add("DELETE /mode"+scope, currentCopy, deleteMode)
	}
	add("GET /contexts", currentCopy, listContexts)
	add("DELETE /contexts/{}", currentCopy, deleteContext)

	add("GET /", nothing, fixed(struct{}{}))
	add("POST /", nothing, fixed(struct{}{}))
	add("GET /v1/metadata/id", nothing, describeCluster)
	add("GET /v1/metadata/version", nothing, fixed(map[string]string{"version": apiVersion, "commitId": "unknown"}))
	add("GET /v1/metadata/deployment", nothing, fixed(map[string][]string{"attributes": {}}))
	add("GET /quire/damaged-records", currentCopy, listDamage)
	add("POST "+lateURL, currentCopy, addLateRecords)

	// A serializer that finds no association names the subject after the topic.
	add("GET /associations/...", nothing, fixed([]string{}))
	add("POST /subjects/{}/versions/{}/tags", nothing, refused("tags"))
	for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete} {
		add(method+" /associations/...", nothing, refused("associations"))
		add(method+" /exporters/...", nothing, refused("exporters"))
		add(method+" /dek-registry/...", nothing, refused("rules, and so no keys for their encryption"))
	}
	return all
})

func fixed(result any) func(*call) (any, error) {
	return func(*call) (any, error) { return result, nil }
}

func refused(feature string) func(*call) (any, error) {
	return func(*call) (any, error) { return nil, unsupported(feature) }
}

// match returns the texts of the segments "{}".
func (r *route) match(path []string) (args []string, ok bool) {
	for i, segment := range r.path {
		switch {
		case segment == "...":
			return args, true
		case i == len(path):
			return nil, false
		case segment == "{}":
			args = append(args, path[i])
		case segment != path[i]:
			return nil, false
		}
	}
	return args, len(path) == len(r.path)
}

// findRoute does not use http.ServeMux, which would redirect a subject such as "..", and answer errors without JSON.
func findRoute(method string, path []string) (*route, []string, error) {
	if method == http.MethodHead {
		method = http.MethodGet
	}
	status := http.StatusNotFound
	all := routes()
	for i := range all {
		if args, ok := all[i].match(path); ok && all[i].method == method {
			return &all[i], args, nil
		} else if ok {
			status = http.StatusMethodNotAllowed
		}
	}
	return nil, nil, errorf(status, "HTTP %d %s", status, http.StatusText(status))
}

func describeCluster(c *call) (any, error) {
	clusters := map[string]string{"kafka-cluster": c.options.ClusterID, "schema-registry-cluster": "schema-registry"}
	return map[string]any{"scope": map[string]any{"path": []string{}, "clusters": clusters}}, nil
}

func listDamage(c *call) (any, error) {
	return c.state.damage(), c.require(readAll, "")
}
