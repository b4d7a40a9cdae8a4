package dev

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/node/faults"
)

// errorCodeMax lies above every error code of Kafka.
const errorCodeMax = 1000

// apisByName has Kafka's names. It is built once, because the start of every command asks for it several times.
var apisByName = sync.OnceValue(func() map[string]kmsg.Key {
	all := map[string]kmsg.Key{}
	for key := range kmsg.Key(kmsg.MaxKey + 1) {
		if key.Request() != nil {
			all[faults.APIName(key)] = key
		}
	}
	return all
})

// errorsByName has Kafka's names.
func errorsByName() map[string]*kerr.Error {
	all := map[string]*kerr.Error{}
	for code := int16(1); code < errorCodeMax; code++ { // an unknown code gives UNKNOWN_SERVER_ERROR
		e := kerr.TypedErrorForCode(code)
		all[faults.ErrorName(e)] = e
	}
	return all
}

func findAPI(name string) (kmsg.Key, error) { return lookUp(apisByName(), kmsg.Key.Name, "API", name) }

func findError(name string) (*kerr.Error, error) {
	return lookUp(errorsByName(), func(e *kerr.Error) string { return e.Message }, "error", name)
}

// letters drops what differs between NotEnoughReplicas and NOT_ENOUGH_REPLICAS.
func letters(name string) string {
	return strings.ToLower(strings.NewReplacer("_", "", "-", "").Replace(name))
}

// lookUp finds Kafka's name of a value, or franz-go's, which is its alias. keeps I4
func lookUp[T any](byName map[string]T, alias func(T) string, kind, name string) (none T, _ error) {
	wanted, known := letters(name), map[string]string{}
	for kafkaName, value := range byName {
		if letters(kafkaName) == wanted || letters(alias(value)) == wanted {
			return value, nil
		}
		known[letters(kafkaName)] = kafkaName
	}
	// Java's classes end in these words.
	wanted = strings.TrimSuffix(strings.TrimSuffix(wanted, "exception"), "request")
	candidates := slices.Sorted(maps.Keys(known))
	near := command.Nearest(candidates, wanted)
	if i := slices.IndexFunc(candidates, func(c string) bool { return strings.HasPrefix(c, wanted) }); i >= 0 && wanted != "" {
		near = candidates[i]
	}
	if near != "" {
		return none, fmt.Errorf("unknown %s %q; did you mean %s?", kind, name, known[near])
	}
	return none, fmt.Errorf("unknown %s %q; `quire dev fault names` lists Kafka's names", kind, name)
}
