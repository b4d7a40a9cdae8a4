package main

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"
)

var prerelease = regexp.MustCompile(`^(alpha|beta|rc)\.?0*(\d+)$`)

// pythonVersion spells a version as PEP 440 does.
func pythonVersion(version string) string {
	number, suffix, hasSuffix := strings.Cut(version, "-")
	if known := prerelease.FindStringSubmatch(suffix); known != nil {
		return number + map[string]string{"alpha": "a", "beta": "b", "rc": "rc"}[known[1]] + known[2]
	}
	if hasSuffix {
		return number + ".dev0+" + strings.ToLower(suffix)
	}
	return number
}

// writeWheels writes one wheel for each target.
func writeWheels(r *release) error {
	for _, target := range r.binaries.names() {
		if err := writeWheel(r, platforms[target], r.binaries[target]); err != nil {
			return err
		}
	}
	return nil
}

func writeWheel(r *release, p platform, binary []byte) error {
	content, err := read("testkits/python", "quiretest/*.py", "quiretest/py.typed")
	if err != nil {
		return err
	}
	content["quiretest/"+p.program] = binary
	names, version := content.names(), pythonVersion(r.version)

	metadata := []string{
		"Metadata-Version: 2.4", "Name: quiretest", "Version: " + version, "Summary: A real Kafka broker for tests, with injected faults",
		"Classifier: Framework :: Pytest", "Classifier: Typing :: Typed", "Requires-Python: >=3.15", "License-Expression: Apache-2.0",
	}
	for _, name := range r.notices.names() {
		metadata = append(metadata, "License-File: "+name)
	}
	wheel := []string{"Wheel-Version: 1.0", "Generator: quire", "Root-Is-Purelib: false"}
	for tag := range strings.SplitSeq(p.wheelTags, ".") {
		wheel = append(wheel, "Tag: py3-none-"+tag)
	}
	info := files{
		"METADATA": lines(metadata...), "WHEEL": lines(wheel...),
		"entry_points.txt": lines("[pytest11]", "quiretest = quiretest.pytest_plugin"),
	}
	info.add("licenses", r.notices)
	folder := fmt.Sprintf("quiretest-%s.dist-info/", version)
	content.add(folder, info)
	for _, name := range info.names() { // the metadata comes last
		names = append(names, folder+name)
	}

	var record []string
	for _, name := range names {
		sum := sha256.Sum256(content[name])
		record = append(record, fmt.Sprintf("%s,sha256=%s,%d", name, base64.RawURLEncoding.EncodeToString(sum[:]), len(content[name])))
	}
	content[folder+"RECORD"] = lines(append(record, folder+"RECORD,,")...)
	archive, err := content.zipped(append(names, folder+"RECORD"))
	if err != nil {
		return err
	}
	return r.save(fmt.Sprintf("quiretest-%s-py3-none-%s.whl", version, p.wheelTags), archive)
}
