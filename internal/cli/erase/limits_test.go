package erase

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/quiretest"
)

func TestRequestsOfOneTopicBlockNoOther(t *testing.T) {
	s := newSite(t, 1, quiretest.WithTopic("t", 1), quiretest.WithTopic("t2", 1))
	var keys strings.Builder
	for i := range erasedkeys.KeysMax {
		fmt.Fprintln(&keys, i)
	}
	var out string
	for range 7 {
		out = s.run("--topic t --keys-file - --yes", keys.String(), 0, "is stored")
	}
	s.run("--topic t --keys-file - --yes", keys.String(), 1, "Topic t has too many erase requests")
	storagetest.Must(t, storagetest.ErrOf(kadm.NewClient(s.connect()).DeleteTopic(s.ctx, "t")))
	s.run("--topic t2 --keys-file - --yes", keys.String(), 0, "No copy is left")
	id := regexp.MustCompile(`Request (\w+) is stored`).FindStringSubmatch(out)[1]
	s.run("forget --yes "+id, "", 0, "Removed 1 erase request")
}
