package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Incomplete returns an error if the response of an admin route says that a part of it is missing.
func Incomplete(body []byte) error {
	var object struct {
		Complete *bool
		Missing  []string
	}
	var list []struct{ Kind, Cause, Note string }
	if json.Unmarshal(body, &list) != nil {
		if err := json.Unmarshal(body, &object); err != nil {
			return err
		}
	}
	causes := object.Missing
	for _, e := range list {
		if e.Kind == "unreachable" {
			causes = append(causes, e.Cause)
		} else if e.Note != "" {
			causes = append(causes, e.Note)
		}
	}
	slices.Sort(causes)
	switch {
	case len(causes) > 0:
		return fmt.Errorf("the response is incomplete: %s", strings.Join(slices.Compact(causes), "; "))
	case object.Complete != nil && !*object.Complete:
		return errors.New("the response is incomplete: a partition leader is unavailable, or there are too many partitions to show")
	}
	return nil
}
