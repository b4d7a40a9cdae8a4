package httprecords

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"net/http/httptest"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/routeacl"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestRoutesHavePermissionsAndAreInTheOpenAPIFile(t *testing.T) {
	var described []string
	var path string
	for _, m := range regexp.MustCompile(`(?m)^(?:  (/\S+)|    (get|post)):$`).FindAllStringSubmatch(
		string(must.Get(os.ReadFile("../../docs/reference/http.openapi.yaml"))), -1) {
		if m[1] != "" {
			path = m[1]
		} else {
			described = append(described, strings.ToUpper(m[2])+" "+path)
		}
	}
	served := slices.Sorted(maps.Keys(routes))
	for _, listed := range [][]string{described, routeacl.Names(routeacl.HTTPRecords)} {
		if slices.Sort(listed); !slices.Equal(served, listed) {
			t.Errorf("%q are served, and %q are listed", served, listed)
		}
	}
}

func FuzzCursor(f *testing.F) {
	for _, c := range []cursor{{all: true, places: []place{{0, 5}, {1, 0}}}, {since: -1, places: []place{{3, 1 << 40}, {900, 7}}}} {
		b := must.Get(base64.RawURLEncoding.DecodeString(string(c.appendTo(nil))))
		f.Add(b[:len(b)-crc32.Size])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := parseCursor(base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(slices.Clone(b), crc32.ChecksumIEEE(b))))
		if err != nil {
			return
		}
		isOrdered := slices.IsSortedFunc(c.places, func(a, b place) int { return int(a.partition - b.partition) })
		if again, err := parseCursor(string(c.appendTo(nil))); err != nil || !reflect.DeepEqual(c, again) || !isOrdered {
			t.Errorf("%+v comes back as %+v, %v", c, again, err)
		}
	})
}

// FuzzRequest checks that whatever is accepted is a list of records that the topic can take.
func FuzzRequest(f *testing.F) {
	f.Add("key-field=a.b&header=x,y&partition=1", `{"a":{"b":1}}`+"\r\n\n"+`{"a":{"b":"c"}}`)
	f.Add("from=1h&key=a&where=n>1&until=2026-01-01", `{"records":[{"key":"aw==","value":null,"partition":"1"}]}`)
	f.Add("", `{"partition_id":1,"key":{"type":"STRING","data":"k"},"headers":[{"name":"a","value":"dg"}]} {}`)
	f.Fuzz(func(t *testing.T, rawQuery, body string) {
		topic := &metadata.Topic{Partitions: make([]*metadata.Partition, 2)}
		c := &call{Server: &Server{}, r: httptest.NewRequest("POST", "/", nil), topic: topic}
		c.r.URL.RawQuery = rawQuery
		q := parseQuery(rawQuery)
		parseSelection(q)
		if offset, err := new(cursor).parseFrom(q.text("from")); err == nil && offset < 0 {
			t.Errorf("from is offset %d", offset)
		}
		parsers := []func(*submission) error{
			func(sub *submission) error { return second(c.parseV3([]byte(body), sub)) },
			func(sub *submission) error {
				return c.parseV2([]byte(body), &v2Field{format: binaryFormat}, &v2Field{format: jsonFormat}, sub)
			},
		}
		if form, err := c.parseForm(); err == nil {
			parsers = append(parsers, func(sub *submission) error {
				err := second(form.addLines(sub, []byte(body)))
				for _, r := range sub.records {
					if !bytes.Contains([]byte(body), r.Value) {
						t.Errorf("the value %q is not in the body", r.Value)
					}
				}
				return err
			})
		}
		for _, parse := range parsers {
			sub := &submission{bytesMax: bodyBytesMax, claim: func(int) error { return nil }}
			if err := parse(sub); err != nil && failureOf(err).mayPass() {
				t.Errorf("bad input is to be sent again: %v", err)
			} else if err == nil && len(sub.records) == 0 {
				t.Error("a request without records is accepted")
			}
			for _, r := range sub.records {
				if r.Partition < byKey || r.Partition > 1 {
					t.Errorf("a record has partition %d", r.Partition)
				}
			}
		}
	})
}

func second[T any](_ T, err error) error { return err }
