package cli_test

import (
	"archive/zip"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/routeacl"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// mark stands for personal data. It is a JSON number, and as long as a schema's GUID. markNumber stands for it in binary formats.
const (
	mark       = "4111222233334444"
	markNumber = 411122223
)

// markSpellings are the forms in which an output could have the marks.
var markSpellings = []string{
	mark, hex.EncodeToString([]byte(mark[:4])), base64.StdEncoding.EncodeToString([]byte(mark[:15])),
	fmt.Sprint(binary.BigEndian.Uint32([]byte(mark))), fmt.Sprint(markNumber),
}

// A markedRecord does not fit its schema.
type markedRecord struct {
	language, schema string
	data             string // after the schema's id, unless hasOwnID is set
	hasOwnID         bool
	toProducer       string // a part of the producer's error
	toOperator       string // a part of the finding
}

func markedRecords() []markedRecord {
	const card = `{"type":"object","properties":{"card":{"type":"string","pattern":"^x"}}}`
	const avroCard = `{"type":"record","name":"R","fields":[{"name":"card","type":["null","string"]}]}`
	const protobufCard = `syntax = "proto3"; message R { string card = 1; }`
	invalidTag := string(binary.AppendUvarint(nil, markNumber<<3|7))
	return []markedRecord{
		{"json", card, `{"card":"` + mark + `"}`, false, mark, `/card: the value does not match the pattern "^x"`},
		{"json", `{"type":"number","maximum":1}`, mark, false, mark, "the value is beyond the maximum 1"},
		{"json", `{"additionalProperties":{"type":"string"}}`, `{"` + mark + `":1}`, false, mark, "/*: the type must be"},
		{"json", `{"anyOf":[{"const":1},{"enum":[2]}]}`, `["` + mark + `"]`, false, mark, "it fits no part of anyOf"},
		{"json", card, `{"` + mark + `"`, false, "ends too early", "it is not JSON"},
		{"json", `{"additionalProperties":{"pattern":"^(?!b)(a|bb)*$"}}`, `{"` + mark + `":"` + strings.Repeat("a", 900_000) + `"}`, false,
			"cannot be checked", "/*: the pattern"},
		{"avro", avroCard, string(binary.AppendVarint(nil, markNumber)), false, fmt.Sprint(markNumber), "in the field card"},
		{"protobuf", protobufCard, "\x00" + invalidTag, false, fmt.Sprint(markNumber), "in the field *"},
		{"avro", avroCard, "\x00" + mark, true, "is not registered", "names a schema that is not registered"},
		{"avro", avroCard, "\x01" + mark, true, "is not registered", "names a schema that is not registered"},
	}
}

func TestOnlyItsProducerIsToldTheContentOfARecord(t *testing.T) {
	t.Parallel()
	var log clitest.LockedBuffer
	guardtest.Expect(t, guard.SkipRecord)
	debugLog := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	n := quiretest.Start(t, quiretest.OnDisk(t.TempDir()), quiretest.With("admin.listener", "127.0.0.1:0"),
		quiretest.With("disk.reserve.bytes", "0"), func(o *quire.Options) { o.Log = debugLog })
	u := user{t, "--bootstrap-server " + n.Addr()}
	check := func(output, text string) {
		t.Helper()
		for _, spelling := range markSpellings {
			if at := strings.Index(text, spelling); at >= 0 {
				t.Errorf("%s has the content of a record: %.400q", output, text[max(0, at-200):])
			}
		}
	}
	// awaitFinding checks each finding when it is new, because later ones displace it.
	awaitFinding := func(about, text string) {
		t.Helper()
		must.Eventually(t, "a finding about "+about+" says "+text, func() bool {
			status := u.run("cluster status", 0, "")
			check("the status", status)
			for line := range strings.Lines(status) {
				if strings.Contains(line, about) && strings.Contains(line, text) {
					return true
				}
			}
			return false
		})
	}
	get := func(route string) string {
		resp := must.Get(http.Get("http://" + n.AdminAddr() + route))
		defer resp.Body.Close()
		return string(must.Get(io.ReadAll(resp.Body)))
	}

	for i, r := range markedRecords() {
		topic := fmt.Sprint("t", i)
		registered := u.pipe(r.schema, "schema register "+topic+"-value - --type "+r.language, 0, "")
		value := r.data
		if !r.hasOwnID {
			value = string(binary.BigEndian.AppendUint32([]byte{0}, schemaIDIn(t, registered))) + r.data
		}
		produce := "produce " + topic + " --whole --key " + mark + " --header " + mark + "=" + mark
		u.run("topic create "+topic+" -c confluent.value.schema.validation=true -c schema.value.data.validation=refuse", 0, "")
		u.pipe(value, produce, 1, r.toProducer)
		awaitFinding("for "+topic+" ", r.toOperator)
		u.run("topic config "+topic+" confluent.value.schema.validation=false schema.value.data.validation=count", 0, "")
		u.pipe(value, produce, 0, "")
		must.Eventually(t, "the record is counted", func() bool {
			return strings.Contains(get("/metrics"), `quire_schema_validation_sampled_total{result="taken",topic="`+topic+`"} 1`)
		})
		if i == 1 { // the refusal for t0 no longer hides its count
			awaitFinding("invalid data to t0 ", markedRecords()[0].toOperator)
		}
		check("/health", get("/health"))
	}

	u.pipe(mark, "produce _schemas --key "+mark, 0, "")
	u.pipe(`{"version":`+mark+`}`, `produce _schemas --key {"keytype":"DELETE_SUBJECT","subject":"s"}`, 0, "")
	awaitFinding("the schema registry", "cannot rely on 2 of its records")
	u.run("erase --topic t0 --key "+mark+" --yes", 0, "")

	for _, route := range routeacl.Names(private.AdminKey) {
		check(route, get(route+"?topic=t0&seconds=1"))
	}
	bundle := filepath.Join(t.TempDir(), "bundle.zip")
	var report clitest.LockedBuffer
	cli.Main([]string{"quire", "doctor", "--bundle", bundle, "--bootstrap-server", n.Addr()}, nil, &report, &report)
	check("doctor", report.String())
	archive := must.Get(zip.OpenReader(bundle))
	defer archive.Close()
	for _, f := range archive.File {
		check("the bundle's "+f.Name, string(must.Get(io.ReadAll(must.Get(f.Open())))))
	}
	check("the log", log.String())
}

// schemaIDIn reads the output of quire schema register.
func schemaIDIn(t *testing.T, output string) (id uint32) {
	t.Helper()
	_, rest, _ := strings.Cut(output, " id ")
	_, err := fmt.Sscanf(rest, "%d", &id)
	must.Succeed(t, err)
	return id
}
