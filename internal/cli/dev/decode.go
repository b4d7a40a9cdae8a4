package dev

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/command"
)

// expectations say what a field takes, where its type does not.
var expectations = map[string]string{
	"nodes":      "node ids, each as an argument of its own",
	"node":       "a node id (they count from 1)",
	"error":      "the name of an error, such as NOT_ENOUGH_REPLICAS",
	"clientId":   "a client id",
	"partitions": "a number of partitions",
	"api":        "the name of an API, such as Fetch",
	"topic":      "the name of one topic",
	"group":      "the name of one group",
	"operations": `a list of operations, such as ["read", "write"]`,
}

var kindNames = map[reflect.Kind]string{
	reflect.String: "a string", reflect.Bool: "true or false", reflect.Map: "names with values", reflect.Slice: "a list",
}

// decodeObject reads a JSON object into a struct. The fields are the arguments of a call in another language, so its errors
// speak of them and not of Go's types. No text, and null, leave the struct as it is. keeps I4
func decodeObject(text []byte, into any) error {
	if len(bytes.TrimSpace(text)) == 0 {
		return nil
	}
	var given map[string]json.RawMessage
	if json.Unmarshal(text, &given) != nil {
		return fmt.Errorf("expected a JSON object, not %.60s", text)
	}
	known := jsonNames(reflect.TypeOf(into).Elem())
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !slices.ContainsFunc(known, func(k string) bool { return strings.EqualFold(k, name) }) {
			return fmt.Errorf("unknown option %q%s", name, command.DidYouMean(known, name))
		}
	}
	err := json.Unmarshal(text, into)
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		name := innermostField(mismatch.Field)
		expected := cmp.Or(expectations[name], kindNames[mismatch.Type.Kind()], "a whole number")
		return fmt.Errorf("%s: expected %s, not %.60s", name, expected, cmp.Or(string(given[name]), mismatch.Value))
	}
	return cmp.Or(err, refuseZeros(reflect.TypeOf(into).Elem(), given))
}

// innermostField returns the last name in a path such as acls.0.operations.1.
func innermostField(path string) string {
	for _, name := range slices.Backward(strings.Split(path, ".")) {
		if strings.Trim(name, "0123456789") != "" {
			return name
		}
	}
	return path
}

// refuseZeros refuses 0 and "" for the fields with the tag zero:"refused", where they would silently mean all, or the default.
func refuseZeros(t reflect.Type, given map[string]json.RawMessage) error {
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if value := string(given[name]); f.Tag.Get("zero") == "refused" && (value == "0" || value == `""`) {
			return fmt.Errorf("%s: expected %s, not %s", name, expectations[name], value)
		}
	}
	return nil
}

func jsonNames(t reflect.Type) (names []string) {
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			names = append(names, name)
		}
	}
	return names
}
