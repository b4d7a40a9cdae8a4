package schemaregistry

import (
	"fmt"
	"runtime"

	"github.com/quire-log/quire/internal/serde/schema"
)

// An objection says why a key or a value does not pass. The zero value means that it passes. keeps I14
type objection struct {
	toProducer string // may quote the record
	toOperator string // for findings and the log, so it never does
}

func (o objection) isRaised() bool { return o.toProducer != "" }

// plainObjection is for a reason that is made of nothing from the record.
func plainObjection(format string, args ...any) objection {
	text := fmt.Sprintf(format, args...)
	return objection{text, text}
}

func misfitObjection(f *validatedField, cause error) objection {
	verdict := fmt.Sprintf("The %s does not fit the schema with id %d", f.name, f.version.id)
	o := objection{toProducer: fmt.Sprintf("%s: %.500v.", verdict, cause), toOperator: verdict + "."}
	if summary := schema.Summary(cause); summary != "" {
		o.toOperator = fmt.Sprintf("%s: %.500s.", verdict, summary)
	}
	return o
}

// panicObjection tells the operator only the runtime's own words, because a library may panic with its input.
func panicObjection(f *validatedField, value any) objection {
	const format = "Reading the %s caused a panic: %.200v."
	if _, isOfRuntime := value.(runtime.Error); isOfRuntime {
		return plainObjection(format, f.name, value)
	}
	return objection{fmt.Sprintf(format, f.name, value), fmt.Sprintf("Reading the %s caused a panic with a %T.", f.name, value)}
}
