package audit

import (
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// fieldsMax bounds the fields of a request or a response, apart from those about the resources that were changed.
	fieldsMax = 1000
	// fieldsPerChange is the further room in a request for each changed resource.
	fieldsPerChange = 32
)

// recorded reports whether a field says what is changed. Config values, credentials and error messages do not. keeps I2
func recorded(field string, kind reflect.Kind) bool {
	switch field {
	case "Topic", "TopicNames", "Partition", "Partitions", "NumPartitions", "Count", "Replicas", "Offset", "StartOffset", "Dir",
		"Group", "GroupID", "Groups", "ResourceType", "ResourceName", "ResourcePatternType", "Name", "Op", "Type", "Key", "Remove",
		"Principal", "PrincipalName", "Host", "Operation", "PermissionType", "Mechanism", "TokenID",
		"Feature", "MaxVersionLevel", "BrokerID", "ControllerID", "VoterID", "ElectionType", "ValidateOnly":
		return true
	}
	return field == "Value" && kind == reflect.Float64 // a quota
}

// A summary is the recorded fields of a message, in their order.
type summary struct {
	room          int  // for fields
	timeoutIsDone bool // the API makes its change before it waits
	fields        []string
	omitted       int
	// These count a response's innermost error codes. An outer code of zero says nothing about them.
	results, changed, timedOut int
}

func summarizeResponse(resp kmsg.Response) *summary {
	s := &summary{room: math.MaxInt, timeoutIsDone: resp.Key() == kmsg.DeleteRecords.Int16()}
	s.add(reflect.ValueOf(resp), "")
	return s
}

func summarizeRequest(req kmsg.Request, changed int) *summary {
	s := &summary{room: fieldsMax + changed*fieldsPerChange}
	s.add(reflect.ValueOf(req), "")
	return s
}

func validatesOnly(req kmsg.Request) bool {
	field := reflect.ValueOf(req).Elem().FieldByName("ValidateOnly")
	return field.IsValid() && field.Bool()
}

func (s *summary) add(v reflect.Value, field string) {
	switch v.Kind() {
	case reflect.Invalid:
	case reflect.Pointer:
		s.add(v.Elem(), field)
	case reflect.Slice:
		for i := range v.Len() {
			s.add(v.Index(i), field)
		}
	case reflect.Struct:
		if v.Type() != reflect.TypeFor[kmsg.CreateTopicsResponseTopicConfig]() { // lists every key, set or not
			s.addStruct(v)
		}
	default:
		s.addScalar(v, field)
	}
}

// addStruct leaves failures out of a long summary, so that they cannot displace a change. keeps I3
func (s *summary) addStruct(v reflect.Value) {
	before := *s
	for f, value := range v.Fields() {
		if f.IsExported() {
			s.add(value, f.Name)
		}
	}
	if code := v.FieldByName("ErrorCode"); code.IsValid() && s.results == before.results {
		s.count(int16(code.Int()))
	}
	if kept := len(before.fields); kept >= fieldsMax && s.results > before.results && s.changed == before.changed {
		s.fields, s.omitted = s.fields[:kept], s.omitted+len(s.fields)-kept
	}
}

func (s *summary) count(code int16) {
	s.results++
	switch timeout := code == kerr.RequestTimedOut.Code; {
	case code == 0, timeout && s.timeoutIsDone:
		s.changed++
	case timeout:
		s.timedOut++
	}
}

func (s *summary) addScalar(v reflect.Value, field string) {
	switch isCode := field == "ErrorCode"; {
	case !isCode && !recorded(field, v.Kind()), v.Kind() == reflect.Bool && !v.Bool():
	case len(s.fields) == s.room:
		s.omitted++
	case isCode && v.Int() == 0:
		s.fields = append(s.fields, "OK")
	case isCode:
		s.fields = append(s.fields, kerr.TypedErrorForCode(int16(v.Int())).Message)
	case v.Kind() == reflect.String:
		s.fields = append(s.fields, field+"="+strconv.Quote(clip(v.String())))
	default:
		s.fields = append(s.fields, fmt.Sprintf("%s=%v", field, v.Interface()))
	}
}

func (s *summary) String() string {
	text := strings.Join(s.fields, " ")
	if s.omitted > 0 {
		text += fmt.Sprintf(" (%d more fields)", s.omitted)
	}
	return text
}
