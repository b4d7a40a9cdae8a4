package cli_test

import (
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestImportAFile(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 1))
	utf16 := must.Get(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String("id\tname\r\n2\tZoë\r\n"))
	u.pipe("\ufeffid;name\r\n1;Ann\r\n;Bob\r\n", "produce t --csv --key-field id", 1, `Wrote 1 record...line 3: the key's column "id"`)
	u.pipe(utf16, "produce t --csv --key-field id", 0, "Wrote 1 record")
	u.pipe("id,name\n", "produce t --csv --key-field nme", 1, `no column "nme"; did you mean name?`)
	const lines = `{"c":{"id":12345678901234567890}}` + "\n" + `{"c.id":"x"}` + "\n\n" + `{"c":1}`
	u.pipe(lines, "produce t --key-field c.id", 1, `Wrote 2 records...line 4: the key's field "c.id" is missing`)
	u.prints("consume t --show key,value", `1	{"id":"1","name":"Ann"}
2	{"id":"2","name":"Zoë"}
12345678901234567890	{"c":{"id":12345678901234567890}}
x	{"c.id":"x"}
`)
	u.run("produce t --csv --json", command.ExitUsage, "give either")
}

func TestImportAFileByASchema(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("avsc", 1), quiretest.WithTopic("proto", 1), quiretest.WithTopic("json", 1))
	for format, c := range map[string]struct{ schema, want string }{
		"avsc": {`{"type":"record","name":"O","fields":[{"name":"id","type":"long"},{"name":"zip","type":"string"},
			{"name":"total","type":"double"},{"name":"paid","type":"boolean"},{"name":"age","type":["null","int"]}]}`,
			`{"id":7,"zip":"01234","total":2.5,"paid":true,"age":null}`},
		"proto": {`syntax = "proto3"; message O { int32 id = 1; string zip = 2; double total = 3; bool paid = 4; optional int32 age = 5; }`,
			`{"id":7,"zip":"01234","total":2.5,"paid":true}`},
		"json": {`{"$schema":"http://json-schema.org/draft-07/schema#","definitions":{"n":{"type":"integer"}},"required":["id"],
			"properties":{"id":{"$ref":"#/definitions/n"},"zip":{"type":"string"},"age":{"type":"integer"}},
			"allOf":[{"properties":{"total":{"type":"number"},"paid":{"enum":[true,false]}}}]}`,
			`{"id":7,"zip":"01234","total":2.5,"paid":true}`},
	} {
		u.run("schema register "+format+"-value "+clitest.File(t, "o."+format, c.schema), 0, "")
		u.run("schema register "+format+"-key "+clitest.File(t, "k.avsc", `"long"`), 0, "")
		line := "produce " + format + " --csv --key-field id --subject " + format + "-value --key-subject " + format + "-key"
		u.pipe("id;zip;total;paid;age\n7;01234;2,5;TRUE;\n8;1;much;FALSE;3\n", line, 1, "Wrote 1 record...line 3: it does not fit schema")
		u.prints("consume "+format+" --show key,value", "7\t"+c.want+"\n")
		u.pipe("id;zip;total;paid;age\n8;1.200;0.125;TRUE;\n9;1;1.200;TRUE;\n", line, 1,
			"Wrote 1 record...line 3: 1.200 in...1200 or 1,200")
		u.pipe("id;zip;total;paid;age\n8;1;1,23E+11;TRUE;1,2E+1\n9;1;1;TRUE;1,23E+8\n", line, 1,
			`Wrote 1 record...line 3: 1,23E+8 in column "age" looks rounded by a spreadsheet`)
		u.pipe("id\n1.23457E+11\n", "produce "+format+" --csv --key-field id --key-subject "+format+"-key", 1,
			`line 2: 1.23457E+11 in column "id" looks rounded by a spreadsheet`)
	}
}
