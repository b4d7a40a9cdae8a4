package httprecords

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/serde"
)

type v3Request struct {
	Partition *number `json:"partition_id"`
	Headers   list[struct {
		Name  string         `json:"name"`
		Value jsontext.Value `json:"value"`
	}] `json:"headers"`
	Key       *v3Data   `json:"key"`
	Value     *v3Data   `json:"value"`
	Timestamp time.Time `json:"timestamp"`
}

type v3Data struct {
	Type     format         `json:"type"`
	Subject  string         `json:"subject"`
	Strategy string         `json:"subject_name_strategy"`
	ID       number         `json:"schema_id"`
	Version  number         `json:"schema_version"`
	Schema   string         `json:"schema"`
	Data     jsontext.Value `json:"data"`
}

type v3Response struct {
	Code      int       `json:"error_code"`
	Cluster   string    `json:"cluster_id"`
	Topic     string    `json:"topic_name"`
	Partition int32     `json:"partition_id"`
	Offset    int64     `json:"offset"`
	Timestamp time.Time `json:"timestamp"`
	Key       *v3Stored `json:"key,omitempty"`
	Value     *v3Stored `json:"value,omitempty"`
}

type v3Stored struct {
	Type    format `json:"type"`
	Subject string `json:"subject,omitempty"`
	ID      int    `json:"schema_id,omitempty"`
	Version int    `json:"schema_version,omitempty"`
	Size    int    `json:"size"`
}

func listClusters(c *call) error {
	cluster := map[string]any{"kind": "KafkaCluster", "cluster_id": c.o.ClusterID, "metadata": map[string]any{}}
	c.respond(nil, map[string]any{"kind": "KafkaClusterList", "metadata": map[string]any{"next": nil}, "data": []any{cluster}})
	return nil
}

// produceV3 answers when the request has ended. Confluent's answers each record as it arrives, and so cannot give a failure its status.
func produceV3(c *call) error {
	if id := c.r.PathValue("cluster"); id != c.o.ClusterID {
		return failf(http.StatusNotFound, "there is no cluster %.100q: GET /v3/clusters has the id of this one", id)
	}
	var responses []v3Response
	outcomes, err := c.storeBody(func(body []byte, sub *submission) (err error) {
		responses, err = c.parseV3(body, sub)
		return err
	})
	if err != nil {
		return err
	}
	lines := make([]any, len(outcomes))
	for i, o := range outcomes {
		responses[i].Partition, responses[i].Offset, responses[i].Timestamp = o.partition, o.offset, o.timestamp.UTC()
		if lines[i] = responses[i]; o.failure != nil {
			lines[i] = confluentError{o.failure.confluentBody().Code, o.confluentText()}
		}
	}
	c.respond(worstFailure(outcomes), lines...)
	return nil
}

// parseV3 reads one object after the other, and returns what their responses will be.
func (c *call) parseV3(body []byte, sub *submission) (responses []v3Response, _ error) {
	sub.mustPlace = true
	dec := jsontext.NewDecoder(bytes.NewReader(body), envelopeOptions)
	for {
		var request v3Request
		isObject := dec.PeekKind() == '{'
		switch err := json.UnmarshalDecode(dec, &request, envelopeOptions); {
		case errors.Is(err, io.EOF) && len(responses) > 0:
			return responses, nil
		case err != nil:
			return nil, unreadable(http.StatusBadRequest, err)
		case !isObject:
			return nil, badRequest("record %d is not an object", len(responses)+1)
		case len(responses) == recordsMax:
			return nil, errTooManyRecords
		}
		r, response, err := c.recordOfV3(request)
		if err == nil {
			err = sub.add(r)
		}
		if err != nil {
			return nil, failureOf(err).at("record %d", len(responses)+1)
		}
		responses = append(responses, response)
	}
}

func (c *call) recordOfV3(request v3Request) (r *kgo.Record, response v3Response, err error) {
	r = &kgo.Record{Timestamp: cmp.Or(request.Timestamp, time.Now()).UTC().Truncate(time.Millisecond)}
	response = v3Response{Code: http.StatusOK, Cluster: c.o.ClusterID, Topic: c.topic.Name}
	if len(request.Headers) > headersMax || r.Timestamp.UnixMilli() < 0 || r.Timestamp.Year() > 9999 {
		return nil, response, badRequest("it has more than %d headers, or a timestamp before 1970 or after 9999", headersMax)
	}
	for _, h := range request.Headers {
		value, err := binaryFormat.bytesOf(h.Value, nil)
		if err != nil || h.Name == "" {
			return nil, response, badRequest("a header needs a name, and a value in base 64")
		}
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Name, Value: value})
	}
	if r.Partition, err = c.partitionOf(request.Partition); err == nil {
		r.Key, response.Key, err = c.convertV3(request.Key, "key")
	}
	if err == nil {
		r.Value, response.Value, err = c.convertV3(request.Value, "value")
	}
	return r, response, err
}

// convertV3 encodes data without a type by the latest schema of its subject, as Confluent's does.
func (c *call) convertV3(d *v3Data, name string) (converted []byte, _ *v3Stored, err error) {
	if d == nil {
		return nil, nil, nil
	}
	stored := &v3Stored{Type: d.Type}
	var encoder *serde.Encoder
	choices := slices.DeleteFunc([]bool{d.ID != 0, d.Version != 0, d.Schema != ""}, func(given bool) bool { return !given })
	switch {
	case d.Type == binaryFormat || d.Type == jsonFormat || d.Type == stringFormat:
		if len(choices) > 0 || d.Subject != "" || d.Strategy != "" {
			return nil, nil, badRequest("its %s has the type %s, which takes no schema", name, d.Type)
		}
	case d.Type != "" && !d.Type.needsSchema():
		return nil, nil, badRequest("its %s has the unknown type %.40q", name, d.Type)
	case len(choices) > 1 || (d.Schema != "" && d.Type == ""):
		return nil, nil, badRequest("its %s may have one of schema_id, schema_version, and schema with its type", name)
	case d.Strategy != "" && d.Strategy != "TOPIC_NAME":
		return nil, nil, badRequest("its %s has a subject_name_strategy other than TOPIC_NAME: name the subject instead", name)
	default:
		stored.Subject = cmp.Or(d.Subject, c.topic.Name+"-"+name)
		choice := serde.Choice{Subject: stored.Subject, ID: int(d.ID), Version: int(d.Version), Text: d.Schema, Type: schemaTypes[d.Type]}
		if encoder, err = c.encoder(choice); err != nil {
			return nil, nil, err
		}
		stored.Type, stored.ID, stored.Version = schemaFormats[encoder.Format], encoder.ID, encoder.Version
	}
	if converted, err = stored.Type.bytesOf(d.Data, encoder); err != nil {
		return nil, nil, badRequest("its %s as %s: %v", name, stored.Type, err)
	}
	stored.Size = len(converted)
	return converted, stored, nil
}
