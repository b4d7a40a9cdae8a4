package units

import (
	"fmt"
	"strings"
)

// JoinIDs writes node ids.
func JoinIDs(ids []int32, separator string) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = fmt.Sprint(id)
	}
	return strings.Join(texts, separator)
}

// Count is a number of things: 1 batch, 2 batches.
func Count(n int64, thing string) string {
	switch {
	case n == 1:
	case strings.HasSuffix(thing, "ch"):
		thing += "es"
	default:
		thing += "s"
	}
	return fmt.Sprintf("%d %s", n, thing)
}

// Nodes names one or more nodes by their role: voter 2, voters 1, 2 and 3.
func Nodes(role string, ids []int32) string {
	last := len(ids) - 1
	if last <= 0 {
		return role + " " + JoinIDs(ids, "")
	}
	return fmt.Sprintf("%ss %s and %d", role, JoinIDs(ids[:last], ", "), ids[last])
}

// Some joins the first ten names, and says how many more there are.
func Some(names []string) string {
	const shown = 10
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}
