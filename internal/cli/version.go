package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const versionAbout = `Prints the Quire version and the Kafka version it matches.`

// Version is that of this source tree. make dist reads it from here, and the chart and the changelog repeat it.
const Version = "0.9.0"

// releaseVersion replaces it if the linker sets it, as for a release candidate.
var releaseVersion string

func init() { admin.Release = cmp.Or(releaseVersion, "v"+Version) }

// quireVersion is `quire version`.
func quireVersion(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "version [--json]",
		Short:   "print the Quire version and the Kafka version it matches",
		Long:    versionAbout,
		Example: "  quire version",
		Args:    command.NoArgs,
	}
	asJSON := c.Flags().Bool("json", false, "print JSON, with build details")
	c.RunE = func(_ *cobra.Command, _ []string) error {
		build := struct {
			Version  string `json:"version"`
			Kafka    string `json:"kafka"`
			Revision string `json:"revision,omitempty"`
			Time     string `json:"time,omitempty"`     // of the revision
			Modified bool   `json:"modified,omitempty"` // built from more than the revision
			Go       string `json:"go"`
			Platform string `json:"platform"`
		}{
			Version:  cmp.Or(releaseVersion, "v"+Version),
			Kafka:    client.KafkaVersion,
			Go:       runtime.Version(),
			Platform: runtime.GOOS + "/" + runtime.GOARCH,
		}
		if info, ok := debug.ReadBuildInfo(); ok {
			for _, s := range info.Settings {
				switch s.Key {
				case "vcs.revision":
					build.Revision = s.Value
				case "vcs.time":
					build.Time = s.Value
				case "vcs.modified":
					build.Modified = s.Value == "true"
				}
			}
		}
		if *asJSON {
			out := json.NewEncoder(env.Stdout)
			out.SetIndent("", "  ")
			if err := out.Encode(build); err != nil {
				return err
			}
			return nil
		}
		fmt.Fprintf(env.Stdout, "quire %s, Kafka %s\n", build.Version, client.KafkaVersion)
		return nil
	}
	return c
}
