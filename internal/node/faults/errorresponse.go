package faults

import (
	"cmp"
	"reflect"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/wire"
)

// errorResponse answers a request with the error e for every topic, partition or other resource that it names.
func errorResponse(req kmsg.Request, e *kerr.Error) kmsg.Response {
	resp := req.ResponseKind()
	fillResponse(structOf(req), structOf(resp), e.Code)
	switch r := resp.(type) {
	case *kmsg.FetchResponse: // the top-level error code is only for errors of the fetch session
		if e == kerr.FetchSessionIDNotFound || e == kerr.InvalidFetchSessionEpoch ||
			e == kerr.FetchSessionTopicIDError {
			r.Topics = nil
		} else {
			r.ErrorCode = 0
		}
	case *kmsg.AlterReplicaLogDirsResponse:
		for _, dir := range req.(*kmsg.AlterReplicaLogDirsRequest).Dirs {
			fillResponse(structOf(&dir), structOf(r), e.Code)
		}
	}
	return resp
}

// clearOuterErrors leaves only the error codes of a response's innermost parts.
func clearOuterErrors(v reflect.Value) {
	for _, list := range lists(v) {
		if code := v.FieldByName("ErrorCode"); code.IsValid() {
			code.SetZero()
		}
		for _, element := range list.Seq2() {
			clearOuterErrors(element)
		}
	}
}

// isUnacknowledged reports whether a request is a Produce with acks=0, which gets no response.
func isUnacknowledged(req kmsg.Request) bool {
	produce, ok := req.(*kmsg.ProduceRequest)
	return ok && produce.Acks == 0
}

// replyOrClose sends a response that has errors. If the client would not see any, it closes the connection, as Kafka does for acks=0.
func replyOrClose(req kmsg.Request, resp kmsg.Response) wire.Response {
	// Encoding and decoding drops the fields that this version lacks.
	answer, decoded := wire.Close(errInjected), req.ResponseKind()
	if !isUnacknowledged(req) && decoded.ReadFrom(resp.AppendTo(nil)) == nil {
		wire.Reply(decoded).ErrorCodes(func(int16) { answer = wire.Reply(resp) })
	}
	return answer
}

// failedFields are the values that Kafka gives fields beside an error, where kmsg has other defaults.
var failedFields = map[string]any{
	"BaseOffset": int64(-1), "HighWatermark": int64(-1), "Offset": int64(-1), "RecordBatches": []byte{}, "Records": []byte{},
}

// requestArrays maps the name of an array in a response to the names of the matching arrays in requests, where they
// differ.
var requestArrays = map[string][]string{
	"Coordinators":      {"CoordinatorKeys"},
	"Groups":            {"GroupIDs"},
	"Results":           {"Creations", "Filters", "Deletions", "Upsertions", "Users", "FeatureUpdates"},
	"Topics":            {"TopicNames"},
	"TransactionStates": {"TransactionalIDs"},
}

// fillResponse sets the error code in a struct of a response, and copies the names and ids from the matching part of
// the request. That part is a struct, or a bare name or number.
func fillResponse(req, resp reflect.Value, code int16) {
	if d, ok := resp.Addr().Interface().(interface{ Default() }); ok {
		d.Default()
	}
	if f := resp.FieldByName("ErrorCode"); f.IsValid() {
		f.SetInt(int64(code))
	}
	if f := resp.FieldByName("AcknowledgeErrorCode"); f.IsValid() && req.FieldByName("AcknowledgementBatches").Len() > 0 {
		f.SetInt(int64(code))
	}
	named := false // a bare name or number goes into the first field of its type
	for f, to := range resp.Fields() {
		switch {
		case reflect.TypeOf(failedFields[f.Name]) == f.Type:
			to.Set(reflect.ValueOf(failedFields[f.Name]))
		case f.Name == "CurrentLeader":
			to.FieldByName("LeaderID").SetInt(-1)
			to.FieldByName("LeaderEpoch").SetInt(-1)
		case req.Kind() != reflect.Struct:
			named = named || (f.Name != "ErrorMessage" && assign(to, req))
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			for _, name := range append([]string{f.Name}, requestArrays[f.Name]...) {
				from := req.FieldByName(name)
				for i := 0; from.Kind() == reflect.Slice && i < from.Len(); i++ {
					element := reflect.New(f.Type.Elem()).Elem()
					fillResponse(from.Index(i), element, code)
					to.Set(reflect.Append(to, element))
				}
			}
		case f.Name == "User":
			assign(to, cmp.Or(req.FieldByName("User"), req.FieldByName("Name")))
		case f.Name != "UnknownTags":
			assign(to, req.FieldByName(f.Name))
		}
	}
}

// assign copies from into to, and reports whether their types match. A pointer matches the type that it points to.
func assign(to, from reflect.Value) bool {
	switch from = reflect.Indirect(from); {
	case !from.IsValid():
		return false
	case from.Type() == to.Type():
		to.Set(from)
	case from.Addr().Type() == to.Type():
		to.Set(from.Addr())
	default:
		return false
	}
	return true
}
