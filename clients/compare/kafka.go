package main

import (
	"archive/zip"
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// kafkaFacts reads the record definitions from the jars in a directory, and has Facts.java print the rest.
func kafkaFacts(dir string) (facts, error) {
	jars, err := filepath.Glob(filepath.Join(dir, "kafka*.jar"))
	if err != nil || len(jars) == 0 {
		return nil, fmt.Errorf("%s has no jars of Kafka", dir)
	}
	f := facts{}
	if err := f.addOutput("java", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", filepath.Join(dir, "*"), "clients/compare/Facts.java"); err != nil {
		return nil, err
	}
	for subject, definition := range maps.Clone(f) { // Kafka and franz-go name some APIs differently
		var listener string
		var key int16
		if _, err := fmt.Sscanf(subject, "api %s %d", &listener, &key); err == nil {
			delete(f, subject)
			f[apiSubject(listener, key)] = definition
		}
	}
	for _, jar := range jars {
		if strings.HasPrefix(filepath.Base(jar), "kafka-streams") { // only its clients read what it defines
			continue
		}
		if err := f.addJar(jar); err != nil {
			return nil, fmt.Errorf("%s: %w", jar, err)
		}
	}
	return f, nil
}

func (f facts) addJar(name string) error {
	jar, err := zip.OpenReader(name)
	if err != nil {
		return err
	}
	defer jar.Close()
	for _, file := range jar.File {
		if !strings.HasSuffix(file.Name, ".json") || !strings.Contains(file.Name, "message/") && !strings.Contains(file.Name, "metadata/") {
			continue
		}
		text, err := fs.ReadFile(jar, file.Name)
		if err == nil {
			err = f.addMessage(text)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", file.Name, err)
		}
	}
	return nil
}

// A definition is a message, a struct or a field in Kafka's JSON.
type definition struct {
	Name, Type                                                  string
	APIKey, Tag                                                 *json.Number
	ValidVersions, FlexibleVersions, Versions, NullableVersions string
	Default                                                     any
	Fields, CommonStructs                                       []definition
}

var comment = regexp.MustCompile(`(?m)^\s*//.*$`)

func (f facts) addMessage(text []byte) error {
	var m definition
	if err := json.Unmarshal(comment.ReplaceAll(text, nil), &m); err != nil {
		return err
	}
	if m.Type == "request" || m.Type == "response" || m.Type == "header" { // franz-go has their codecs
		return nil
	}
	low, high := versions(m.ValidVersions)
	name := strings.TrimSuffix(m.Name, "Record")
	name = cmp.Or(map[string]string{"LeaderChangeMessage": "LeaderChange", "Voters": "KRaftVoters"}[name], name)
	if m.Type == "data" && name == m.Name {
		f["format "+name] = fmt.Sprintf("versions %d-%d", low, high)
		return nil
	}
	number := ""
	if m.APIKey != nil {
		number = "type " + m.APIKey.String() + " "
	}
	f["record "+name] = fmt.Sprintf("%sversions %d-%d flexible %s", number, low, high, m.FlexibleVersions)
	f.addFields("record "+name, m.Fields, &m, low, high)
	return nil
}

// versions reads "2", "2-4" or "2+".
func versions(text string) (low, high int) {
	first, last, ranged := strings.Cut(text, "-")
	low, err := strconv.Atoi(strings.TrimSuffix(first, "+"))
	switch {
	case err != nil: // "none"
		return 0, -1
	case strings.HasSuffix(text, "+"):
		return low, math.MaxInt16
	case ranged:
		high, _ = strconv.Atoi(last)
		return low, high
	}
	return low, low
}

// addFields describes fields as internal/kmeta/gen -list does.
func (f facts) addFields(path string, fields []definition, m *definition, low, high int) {
	position := 0
	for _, field := range fields {
		from, to := versions(cmp.Or(field.Versions, "0+"))
		if flexible, _ := versions(m.FlexibleVersions); field.Tag != nil {
			from = max(from, flexible)
		}
		if from, to = max(from, low), min(to, high); from > to {
			continue
		}
		element, array := strings.CutPrefix(field.Type, "[]")
		for _, c := range m.CommonStructs {
			if c.Name == element {
				field.Fields = c.Fields
			}
		}
		subject := path + "." + strings.ToUpper(field.Name[:1]) + field.Name[1:]
		if field.Fields != nil {
			element = "struct"
			f.addFields(subject, field.Fields, m, from, to)
		}
		if array {
			element = "[]" + element
		}
		text := fmt.Sprintf("%s versions %d-%d", element, from, to)
		if field.Tag != nil {
			text += " tag " + field.Tag.String()
		} else {
			position++
			text += fmt.Sprint(" position ", position)
		}
		if _, last := versions(field.NullableVersions); last >= from {
			text += " nullable"
		}
		value := fmt.Sprint(field.Default)
		if !zero.MatchString(value) && (field.Tag != nil || from > low || to < high) {
			text += " default " + value
		}
		f[subject] = text
	}
}

var zero = regexp.MustCompile(`^(<nil>|null|0|false|)$`)
