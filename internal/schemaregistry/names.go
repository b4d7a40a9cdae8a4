package schemaregistry

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// A context is a separate set of subjects, with its own ids. The full name of a subject in the context ".prod" is ":.prod:orders-value".
// A name without a subject, ":.prod:", stands for the context in configs and modes. For the default context that name is empty.
const (
	defaultContext = "."
	// anyContext begins a prefix of subjects that matches in every context.
	anyContext = ":*:"
	// allContexts has the config and the mode of the contexts without their own.
	allContexts = ":.__GLOBAL:"

	subjectBytesMax = 4096
)

// splitName returns the context of a name, and the subject within it.
func splitName(name string) (context, subject string) {
	if !strings.HasPrefix(name, ":.") {
		return defaultContext, name
	}
	context, subject, _ = strings.Cut(name[1:], ":")
	return context, subject
}

func joinName(context, subject string) string {
	if context == defaultContext {
		return subject
	}
	return ":" + context + ":" + subject
}

func contextOf(name string) string {
	context, _ := splitName(name)
	return context
}

// nameIn returns the full name of a subject. context applies unless the name has one.
func nameIn(context, name string) string {
	if strings.HasPrefix(name, ":.") {
		return joinName(splitName(name))
	}
	return joinName(context, name)
}

// referredName returns the full name of a reference's subject. As in Confluent's registry, a schema in another context than the
// default cannot refer to the default one.
func referredName(context string, ref reference) string {
	if contextOf(ref.Subject) == defaultContext {
		return nameIn(defaultContext, joinName(context, ref.Subject))
	}
	return ref.Subject
}

// contextNamed accepts "prod", ".prod" and ":.prod:".
func contextNamed(text string) string {
	return "." + strings.TrimPrefix(strings.Trim(text, ":"), ".")
}

// isContext reports whether a name stands for a context, and not for a subject.
func isContext(name string) bool {
	_, subject := splitName(name)
	return subject == ""
}

// hasDefaults reports whether a name has a config and a mode even if none was set.
func hasDefaults(name string) bool { return name == "" || name == allContexts }

// hasPrefix applies the parameter subjectPrefix to a subject.
func hasPrefix(name, prefix string) bool {
	context, subject := splitName(name)
	if rest, inAny := strings.CutPrefix(prefix, anyContext); inAny {
		return strings.HasPrefix(subject, rest)
	}
	if strings.HasPrefix(prefix, ":.") && !strings.Contains(prefix[1:], ":") { // it ends within the name of a context
		return strings.HasPrefix(name, prefix)
	}
	wanted, rest := splitName(prefix)
	return context == wanted && strings.HasPrefix(subject, rest)
}

// checkName refuses a name under which nothing may be stored.
func checkName(name string) error {
	var problem string
	switch context, subject := splitName(name); {
	case len(name) > subjectBytesMax:
		problem = "it is longer than 4096 bytes"
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		problem = "it has a control character, or is not UTF-8"
	case strings.HasPrefix(name, anyContext):
		problem = "it names no single context"
	case subject == "__GLOBAL" || subject == "__EMPTY" || (context == contextOf(allContexts) && subject != ""):
		problem = "the name is reserved"
	default:
		return nil
	}
	return errorf(codeInvalidSubject, "The subject %.200q is not valid: %s", name, problem)
}
