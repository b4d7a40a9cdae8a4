package httprecords

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/serde"
)

// v2Type has the format. Version 1 has the same envelope.
var v2Type = lazy.Regexp(`^application/vnd\.kafka(?:\.(binary|json|avro|jsonschema|protobuf))?(?:\.v[12])?\+json$`)

type v2Request struct {
	KeySchema     string `json:"key_schema"`
	KeySchemaID   number `json:"key_schema_id"`
	ValueSchema   string `json:"value_schema"`
	ValueSchemaID number `json:"value_schema_id"`
	Records       list[struct {
		Key       jsontext.Value `json:"key"`
		Value     jsontext.Value `json:"value"`
		Partition *number        `json:"partition"`
	}] `json:"records"`
}

type v2Response struct {
	*confluentError
	KeySchemaID   *int       `json:"key_schema_id"`
	ValueSchemaID *int       `json:"value_schema_id"`
	Offsets       []v2Offset `json:"offsets"`
}

type v2Offset struct {
	Partition *int32  `json:"partition"`
	Offset    *int64  `json:"offset"`
	Code      *int    `json:"error_code"`
	Error     *string `json:"error"`
}

// A v2Field converts the keys or the values of a request.
type v2Field struct {
	name     string
	noSchema int // the error code
	format   format
	encoder  *serde.Encoder
}

func produceV2(c *call) error {
	c.w.Header().Set("Content-Type", "application/vnd.kafka.v2+json")
	media := v2Type().FindStringSubmatch(mediaType(c.r))
	if media == nil {
		return failf(http.StatusUnsupportedMediaType, "send a Content-Type such as application/vnd.kafka.json.v2+json")
	}
	key, value := v2Field{name: "key", noSchema: codeNoKeySchema}, v2Field{name: "value", noSchema: codeNoValueSchema}
	if key.format = format(strings.ToUpper(media[1])); key.format == "" {
		key.format = binaryFormat
	}
	value.format = key.format
	outcomes, err := c.storeBody(func(body []byte, sub *submission) error { return c.parseV2(body, &key, &value, sub) })
	if err != nil {
		return err
	}
	response := v2Response{KeySchemaID: key.schemaID(), ValueSchemaID: value.schemaID()}
	for _, o := range outcomes {
		response.Offsets = append(response.Offsets, v2OffsetOf(o))
	}
	worst := worstFailure(outcomes)
	if worst != nil {
		response.confluentError = new(worst.confluentBody())
	}
	c.respond(worst, response)
	return nil
}

func v2OffsetOf(o outcome) v2Offset {
	code := codeKafkaError
	switch {
	case o.failure == nil:
		return v2Offset{Partition: &o.partition, Offset: &o.offset}
	case o.failure.mayPass():
		code = codeRetriable
	case o.failure.status == http.StatusForbidden:
		code = codeDenied
	}
	return v2Offset{Code: &code, Error: new(o.confluentText())}
}

func (c *call) parseV2(body []byte, key, value *v2Field, sub *submission) error {
	sub.mustPlace = true
	var request v2Request
	if err := json.Unmarshal(body, &request, envelopeOptions); err != nil {
		return unreadable(http.StatusUnprocessableEntity, err)
	}
	if len(request.Records) == 0 {
		return failf(http.StatusUnprocessableEntity, "the body has no records")
	}
	var inPath *number
	if text := c.r.PathValue("partition"); text != "" {
		if inPath = new(number(-1)); inPath.UnmarshalJSON([]byte(text)) != nil {
			return failf(http.StatusNotFound, "%.40q is not a partition", text)
		}
	}
	if err := key.load(c, request.KeySchemaID, request.KeySchema); err != nil {
		return err
	}
	if err := value.load(c, request.ValueSchemaID, request.ValueSchema); err != nil {
		return err
	}
	for i, given := range request.Records {
		var r kgo.Record
		var err error
		if given.Partition == nil {
			given.Partition = inPath
		}
		if r.Partition, err = c.partitionOf(given.Partition); err == nil {
			r.Key, err = key.bytesOf(given.Key)
		}
		if err == nil {
			r.Value, err = value.bytesOf(given.Value)
		}
		if err == nil {
			err = sub.add(&r)
		}
		if err != nil {
			return failureOf(err).at("record %d", i+1)
		}
	}
	return nil
}

func (f *v2Field) load(c *call, id number, schema string) (err error) {
	choice := serde.Choice{Subject: c.topic.Name + "-" + f.name, ID: int(id)}
	if id == 0 {
		choice.Text, choice.Type = schema, schemaTypes[f.format]
	}
	if f.format.needsSchema() && (id != 0 || schema != "") {
		f.encoder, err = c.encoder(choice)
	}
	return err
}

func (f *v2Field) schemaID() *int {
	if f.encoder == nil {
		return nil
	}
	return &f.encoder.ID
}

func (f *v2Field) bytesOf(data jsontext.Value) ([]byte, error) {
	if f.format.needsSchema() && f.encoder == nil && !isNull(data) {
		missing := failf(http.StatusUnprocessableEntity, "it has a %s, but the request has no %[1]s_schema or %[1]s_schema_id", f.name)
		missing.code = f.noSchema
		return nil, missing
	}
	converted, err := f.format.bytesOf(data, f.encoder)
	if err != nil {
		return nil, failf(http.StatusUnprocessableEntity, "its %s as %s: %v", f.name, f.format, err)
	}
	return converted, nil
}
