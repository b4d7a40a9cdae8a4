package httprecords

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/serde"
)

// linesTypes are the media types of a body that has a record in each line.
var linesTypes = []string{linesType, "application/jsonl", "application/jsonlines", "application/x-jsonlines", "application/ndjson"}

const linesType = "application/x-ndjson"

// credentialHeaders never become a part of a record. keeps I5
var credentialHeaders = []string{"Authorization", "Proxy-Authorization", "Cookie"}

// A recordForm says how the values of a request become records.
type recordForm struct {
	partition   int32
	partitioner *partitioner.Partitioner
	key         []byte
	keyField    []string // its path
	headers     []kgo.RecordHeader
	encoder     *serde.Encoder // nil: the value stays as it is
}

// stored is the JSON of an outcome.
type stored struct {
	Line      int    `json:"line,omitempty"`
	Partition *int32 `json:"partition,omitempty"`
	Offset    *int64 `json:"offset,omitempty"`
	*failureBody
}

func storedOf(o outcome) stored {
	if o.failure == nil {
		return stored{Partition: &o.partition, Offset: &o.offset}
	}
	s := stored{failureBody: o.failure.body()}
	s.MaybeStored = o.doubtful
	return s
}

func postToTopic(c *call) error {
	media := mediaType(c.r)
	if strings.HasPrefix(media, v2Prefix) {
		return produceV2(c)
	}
	form, err := c.parseForm()
	if err != nil {
		return err
	}
	if slices.Contains(linesTypes, media) {
		return c.postLines(form)
	}
	outcomes, err := c.storeBody(func(body []byte, sub *submission) error { return form.add(sub, body) })
	if err == nil {
		c.respond(outcomes[0].failure, storedOf(outcomes[0]))
	}
	return err
}

func (c *call) postLines(form recordForm) error {
	var lines []int
	outcomes, err := c.storeBody(func(body []byte, sub *submission) (err error) {
		lines, err = form.addLines(sub, body)
		return err
	})
	if err != nil {
		return err
	}
	var answer struct {
		*failureBody
		Stored  int      `json:"stored"`
		Records []stored `json:"records"`
	}
	for i, o := range outcomes {
		s := storedOf(o)
		if s.Line = lines[i]; o.failure == nil {
			answer.Stored++
		}
		answer.Records = append(answer.Records, s)
	}
	worst := worstFailure(outcomes)
	if worst != nil {
		answer.failureBody = worst.at("%d of %d records have failed", len(outcomes)-answer.Stored, len(outcomes)).body()
		answer.MaybeStored = slices.ContainsFunc(outcomes, func(o outcome) bool { return o.doubtful })
	}
	c.respond(worst, answer)
	return nil
}

func (c *call) parseForm() (form recordForm, err error) {
	q := parseQuery(c.r.URL.RawQuery)
	key, keyHeader, keyField, headers := q.text("key"), q.text("key-header"), q.text("key-field"), q.all("header")
	partition, placedBy := q.number("partition", byKey), q.text("partitioner")
	encodes, message := q.flag("encode"), q.text("message")
	form = recordForm{partition: byKey, partitioner: partitioner.Named(placedBy)}
	switch {
	case len(slices.DeleteFunc([]string{key, keyHeader, keyField}, func(given string) bool { return given == "" })) > 1:
		q.fail("give only one of key, key-header and key-field")
	case placedBy != "" && form.partitioner == nil:
		q.fail("there is no partitioner %.40q: expected murmur2, crc32, fnv1a or fnv1a-reference", placedBy)
	case message != "" && !encodes:
		q.fail("message needs encode=true")
	case key != "":
		form.key = []byte(key)
	case keyField != "":
		form.keyField = strings.Split(keyField, ".")
	case keyHeader != "":
		if values := c.headerValues(q, keyHeader); len(values) != 1 || values[0] == "" {
			q.fail("the request needs one header %.100s, which has its key", keyHeader)
		} else {
			form.key = []byte(values[0])
		}
	}
	for name := range strings.FieldsFuncSeq(strings.Join(headers, ","), func(r rune) bool { return r == ',' || r == ' ' }) {
		for _, value := range c.headerValues(q, name) {
			form.headers = append(form.headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
		if len(form.headers) > headersMax {
			return form, badRequest("a record may get at most %d headers", headersMax)
		}
	}
	if err = q.done(); err == nil && partition != byKey {
		form.partition, err = c.checkPartition(partition)
	}
	if err == nil && encodes {
		form.encoder, err = c.encoder(serde.Choice{Subject: c.topic.Name + "-value", Message: message})
	}
	return form, err
}

const headersMax = 100

func (c *call) headerValues(q *query, name string) []string {
	if slices.Contains(credentialHeaders, http.CanonicalHeaderKey(name)) {
		q.fail("the header %s has a login, so it is never stored", name)
		return nil
	}
	return c.r.Header.Values(name)
}

// add makes a record of a value, which is not nil. keeps I2
func (f recordForm) add(sub *submission, value []byte) (err error) {
	r := &kgo.Record{Partition: f.partition, Key: f.key, Value: value, Headers: f.headers}
	if f.keyField != nil {
		if r.Key, err = keyIn(value, f.keyField); err != nil {
			return err
		}
	}
	if f.encoder != nil {
		if r.Value, err = f.encoder.Encode(value); err != nil {
			return failf(http.StatusUnprocessableEntity, "the value: %v", err)
		}
	}
	sub.partitioner = f.partitioner
	return sub.add(r)
}

// addLines makes a record of each line that is not blank, and returns the numbers of those lines.
func (f recordForm) addLines(sub *submission, body []byte) (numbers []int, _ error) {
	number := 0
	for line := range bytes.Lines(bytes.TrimPrefix(body, []byte(textfile.Mark))) {
		number++
		switch line = bytes.TrimRight(line, "\r\n"); {
		case len(bytes.TrimSpace(line)) == 0:
			continue
		case len(numbers) == recordsMax:
			return nil, errTooManyRecords
		case !utf8.Valid(line):
			return nil, badRequest("line %d is not in UTF-8: convert the body", number)
		case !json.Valid(line):
			return nil, badRequest("line %d is not one whole JSON value; curl keeps line breaks only with --data-binary", number)
		}
		if err := f.add(sub, line); err != nil {
			return nil, failureOf(err).at("line %d", number)
		}
		numbers = append(numbers, number)
	}
	if len(numbers) == 0 {
		return nil, badRequest("the body has no line")
	}
	return numbers, nil
}

// keyIn returns the text of a string, or a number as it is written.
func keyIn(value []byte, path []string) ([]byte, error) {
	name := strings.Join(path, ".")
	if value = bytes.TrimPrefix(value, []byte(textfile.Mark)); !utf8.Valid(value) || !json.Valid(value) {
		return nil, failf(http.StatusUnprocessableEntity, "the value is not JSON in UTF-8, so it has no field %.100s for the key", name)
	}
	field := gjson.ParseBytes(value)
	for _, step := range path {
		field = field.Get(gjson.Escape(step))
	}
	switch field.Type {
	case gjson.String:
		return []byte(field.Str), nil
	case gjson.Number:
		return []byte(field.Raw), nil
	}
	return nil, failf(http.StatusUnprocessableEntity, "the value has no string or number in the field %.100s for the key", name)
}
