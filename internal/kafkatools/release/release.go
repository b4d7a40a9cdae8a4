package release

import (
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/argparse"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/metadata"
)

// VersionHelp explains --release-version.
const VersionHelp = "Take the feature levels of this release, 3.3-IV3 or later. By default, 4.3-IV0."

// unstable is the level after the latest, which Kafka's tools can name and no node supports.
const unstable = "4.5-IV0"

// ParseUnstable is Parse for the commands that also take the unstable level.
func ParseUnstable(name string) (int16, error) {
	if name == unstable {
		return metadata.LatestMetadataVersion + 1, nil
	}
	return Parse(name, unstable)
}

// Parse reads a release. Its error lists the known ones, and toCome.
func Parse(name string, toCome ...string) (int16, error) {
	level, err := metadata.ParseMetadataVersion(name)
	if err == nil {
		return level, nil
	}
	var known []string
	for _, v := range metadata.MetadataVersions {
		known = append(known, v.Name)
	}
	return 0, jopt.Terse("Unknown metadata.version '%s'. Supported metadata.version are: %s", name, strings.Join(append(known, toCome...), ", "))
}

func VersionMapping(env command.Env, values *argparse.Values) error {
	level, name := metadata.DefaultMetadataVersion, metadata.MetadataVersionName(metadata.DefaultMetadataVersion)
	if values.Has("release-version") {
		name = values.Text("release-version")
		var err error
		if level, err = ParseUnstable(name); err != nil {
			return err
		}
	}
	for _, f := range metadata.Features {
		if f.Name == metadata.MetadataVersion {
			fmt.Fprintf(env.Stdout, "%s=%d (%s)\n", f.Name, level, name)
			continue
		}
		fmt.Fprintf(env.Stdout, "%s=%d\n", f.Name, f.Default(level))
	}
	return nil
}

func FeatureDependencies(env command.Env, values *argparse.Values) error {
	for _, text := range values.All("feature") {
		name, digits, ok := strings.Cut(text, "=")
		if !ok {
			return jopt.Terse("Invalid feature format: %s. Expected format: 'feature=version' (e.g. 'group.version=1')", text)
		}
		n, err := javacompat.ParseInt(digits, 16)
		if err != nil {
			return jopt.Terse("Invalid version format: %s for feature %s", digits, name)
		}
		level := int16(n)
		f, known := metadata.FeatureByName(name)
		if !known {
			return jopt.Terse("Unknown feature: %s", name)
		}
		if name == metadata.MetadataVersion && level == f.Max+1 {
			fmt.Fprintf(env.Stdout, "%s (%s) has no dependencies.\n", text, unstable)
			continue
		}
		step, ok := f.Step(level)
		if !ok {
			if name == metadata.MetadataVersion {
				return jopt.Terse("Unknown metadata.version %d", level)
			}
			return jopt.Terse("Feature level %d is not supported for feature %s", level, name)
		}
		if name == metadata.MetadataVersion {
			text += " (" + metadata.MetadataVersionName(level) + ")"
		}
		if step.Requires == 0 {
			fmt.Fprintf(env.Stdout, "%s has no dependencies.\n", text)
			continue
		}
		fmt.Fprintf(env.Stdout, "%s requires:\n    metadata.version=%d (%s)\n", text, step.Requires, metadata.MetadataVersionName(step.Requires))
	}
	return nil
}
