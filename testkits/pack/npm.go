package main

import (
	"encoding/json"
	"fmt"
	"path"
)

// writeNPMPackage writes one file with the binaries of all targets. A package for each target would have to be named by a
// relative path, which only npm resolves beside the file.
func writeNPMPackage(r *release) error {
	source, err := read("testkits/node", "package.json", "index.d.ts", "lib/*.js")
	if err != nil {
		return err
	}
	var manifest map[string]any
	if err := json.Unmarshal(source["package.json"], &manifest); err != nil {
		return fmt.Errorf("package.json: %w", err)
	}
	delete(manifest, "scripts")
	delete(manifest, "devDependencies")
	manifest["version"] = r.version
	if source["package.json"], err = json.MarshalIndent(manifest, "", "  "); err != nil {
		return err
	}
	content := files{}
	content.add("package", source)
	content.add("package", r.notices)
	for target, binary := range r.binaries {
		content[path.Join("package/bin", platforms[target].node, platforms[target].program)] = binary
	}
	archive, err := content.tarGzipped()
	if err != nil {
		return err
	}
	return r.save("quiretest-"+r.version+".tgz", archive)
}
