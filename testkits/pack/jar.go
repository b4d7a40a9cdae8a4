package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
)

const (
	javaPackage = "io/github/quirelog/quiretest"
	pomPath     = "testkits/java/pom.xml"
)

// pomBuild is the part of the pom that only checks the source.
var pomBuild = regexp.MustCompile(`(?s)  <build>.*</build>\n`)

// writeMavenArtifact writes a jar with the binaries of all targets, and its pom.
func writeMavenArtifact(r *release) error {
	pom, err := os.ReadFile(pomPath)
	if err != nil {
		return err
	}
	content, err := compileJava(pom)
	if err != nil {
		return err
	}
	const manifest = "META-INF/MANIFEST.MF"
	content[manifest] = lines("Manifest-Version: 1.0", "Automatic-Module-Name: io.github.quirelog.quiretest")
	content.add("META-INF", r.notices)
	for target, binary := range r.binaries {
		sum := sha256.Sum256(binary)
		content.add(path.Join(javaPackage, target), files{"quire": binary, "identity": fmt.Appendf(nil, "%x %d", sum[:16], len(binary))})
	}
	// JarInputStream looks for the manifest only at the start
	others := slices.DeleteFunc(content.names(), func(name string) bool { return name == manifest })
	archive, err := content.zipped(append([]string{manifest}, others...))
	if err != nil {
		return err
	}
	pom = bytes.Replace(pomBuild.ReplaceAll(pom, nil), []byte("<version>0.0.0<"), []byte("<version>"+r.version+"<"), 1)
	return errors.Join(r.save("quiretest-"+r.version+".jar", archive), r.save("quiretest-"+r.version+".pom", pom))
}

func compileJava(pom []byte) (_ files, err error) {
	junit, err := downloadJUnit(pom)
	if err != nil {
		return nil, err
	}
	sources, err := filepath.Glob(filepath.Join("testkits/java/src/main/java", javaPackage, "*.java"))
	if err != nil {
		return nil, err
	}
	classes, err := os.MkdirTemp("", "quiretest-classes-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(classes)) }()
	options := []string{"--release", "25", "-g", "-cp", filepath.Join(junit, "*"), "-d", classes}
	if err := command("javac", append(options, sources...)...).Run(); err != nil {
		return nil, fmt.Errorf("javac: %w", err)
	}
	return read(classes, javaPackage+"/*.class")
}

// downloadJUnit has Maven download JUnit's API, once for each content of the pom, and returns its directory.
func downloadJUnit(pom []byte) (string, error) {
	dir, err := filepath.Abs("bin/testkits/junit")
	if err != nil {
		return "", err
	}
	stamp := filepath.Join(dir, "pom.xml")
	if last, err := os.ReadFile(stamp); err == nil && bytes.Equal(last, pom) {
		return dir, nil
	}
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	if err := command("mvn", "-q", "-B", "-f", pomPath, "dependency:copy-dependencies", "-DoutputDirectory="+dir).Run(); err != nil {
		return "", fmt.Errorf("mvn: %w", err)
	}
	return dir, os.WriteFile(stamp, pom, 0o644)
}
