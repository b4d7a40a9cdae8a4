package javacompat

import (
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/manage"
)

// ACLOperationName is an operation as Java's enum has it: CLUSTER_ACTION.
func ACLOperationName(o kmsg.ACLOperation) string {
	if o < 0 || int(o) >= len(manage.OperationNames) {
		return "UNKNOWN"
	}
	var name strings.Builder
	for i, c := range manage.OperationNames[o] {
		if i > 0 && unicode.IsUpper(c) {
			name.WriteByte('_')
		}
		name.WriteRune(unicode.ToUpper(c))
	}
	return name.String()
}
