package topics

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// newValidations returns the validations that changes of a topic's settings turn on or alter.
func newValidations(topic string, now []setting, changes map[string]*string) []connect.Validation {
	configs := map[string]string{}
	for _, s := range now {
		configs[s.Key] = s.Value
	}
	before := connect.Validations(topic, configs)
	for key, value := range changes {
		configs[key] = *cmp.Or(value, new(""))
	}
	return slices.DeleteFunc(connect.Validations(topic, configs), func(v connect.Validation) bool { return slices.Contains(before, v) })
}

// warnOfValidations prints a warning for each validation that no record may pass.
func warnOfValidations(ctx context.Context, env command.Env, a *client.Admin, all []connect.Validation) (warned bool) {
	for _, v := range all {
		if warning := v.Warning(ctx, a); warning != "" {
			fmt.Fprintln(env.Stderr, "Warning:", command.Printable(warning))
			warned = true
		}
	}
	return warned
}
