package main

import (
	"fmt"
	"io"
	"strings"
)

// list prints each message and field as SUBJECT, a tab and its definition, for clients/compare.
func list(w io.Writer, messages []*message) {
	for _, m := range messages {
		if m.kind == "struct" {
			continue
		}
		name := m.name + map[string]string{"key": "Key", "value": "Value"}[m.kind]
		number, flexible := fmt.Sprint("type ", m.number, " "), "none"
		if m.kind == "control" {
			number = "" // Kafka's definitions of control records have none
		}
		if m.flexible != never {
			flexible = fmt.Sprint(m.flexible, "+")
		}
		fmt.Fprintf(w, "record %s\t%sversions %d-%d flexible %s\n", name, number, m.low, m.high, flexible)
		listFields(w, "record "+name, m.fields, m.low, m.high)
	}
}

func listFields(w io.Writer, path string, fields []*field, low, high int) {
	position := 0
	for _, f := range fields {
		from, to := max(f.since, low), high
		if f.until > 0 {
			to = min(f.until, high)
		}
		typ := strings.Replace(f.typ, "version", "int16", 1)
		if f.strct != nil {
			typ = "struct"
			listFields(w, path+"."+f.name, f.strct.fields, from, to)
		}
		if f.array {
			typ = "[]" + typ
		}
		text := fmt.Sprintf("%s versions %d-%d", typ, from, to)
		if f.tag >= 0 {
			text += fmt.Sprint(" tag ", f.tag)
		} else {
			position++
			text += fmt.Sprint(" position ", position)
		}
		if f.nullable {
			text += " nullable"
		}
		if f.def != "" && (f.tag >= 0 || from > low || to < high) { // elsewhere a default is never used
			text += " default " + f.def
		}
		fmt.Fprintf(w, "%s.%s\t%s\n", path, f.name, text)
	}
}
