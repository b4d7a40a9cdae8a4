package serve

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/node"
)

const checkAbout = `Validates the file as quire serve does, and warns of unknown keys. quire doctor also checks ports and directories.
Exit code: 0 valid, 1 invalid, 2 usage error.`

// ConfigCommand is `quire config`.
func ConfigCommand(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "config", Short: "check a server.properties, or show every setting with its source"}
	c.SetErrPrefix("quire config:")
	effective := c.PersistentFlags().Bool("effective", false, "show: include settings that the file does not set")
	check := &cobra.Command{
		Use:               "check FILE",
		Short:             "validate a server.properties",
		Long:              checkAbout,
		Example:           "  quire config check server.properties",
		Args:              command.ArgsOr(command.NotEmpty(1), "check takes one file"),
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
		RunE: func(_ *cobra.Command, args []string) error {
			if *effective {
				return command.Usagef("--effective applies only to show")
			}
			return checkFile(env, args[0])
		},
	}
	show := &cobra.Command{
		Use:               "show [--effective] FILE",
		Short:             "print the settings of a server.properties",
		Long:              "Prints the file's settings as a node reads them. --effective adds all other settings, each with its source.",
		Example:           "  quire config show --effective server.properties",
		Args:              command.ArgsOr(command.NotEmpty(1), "show takes one file"),
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
		RunE:              func(_ *cobra.Command, args []string) error { return showFile(env, args[0], *effective) },
	}
	return command.Group(c, nil, check, show)
}

func checkFile(env command.Env, path string) error {
	file, err := serverconfig.Read(path)
	if err != nil {
		return err
	}
	if !printCheck(env, file) {
		return command.Exit(command.ExitFailure)
	}
	return nil
}

func showFile(env command.Env, path string, effective bool) error {
	file, err := serverconfig.Read(path)
	if err != nil {
		return err
	}
	resolved, err := config.ResolveProviders(file.Values)
	if err != nil {
		return err
	}
	printProblems(env.Stderr, file)
	file.Values = resolved
	printSettings(env, file, effective)
	return nil
}

// printProblems prints the errors and warnings of a file, and counts them.
func printProblems(out io.Writer, p *serverconfig.File) (errorCount, warningCount int) {
	r := p.Validate()
	refusals := slices.Concat(r.Errors, r.Tolerated)
	for _, err := range refusals {
		if e, ok := errors.AsType[*config.InvalidError](err); ok {
			fmt.Fprintf(out, "%s: error: %s=%s: %s\n", p.Position(e.Key), e.Key, e.Value, config.Rule(e))
		} else if e, ok := errors.AsType[*config.InvisibleKeyError](err); ok {
			fmt.Fprintf(out, "%s: error: %v\n", p.Position(e.Key), e)
		} else {
			fmt.Fprintf(out, "%s: error: %v\n", p.Name, err)
		}
	}
	warnings := slices.Concat(p.Warnings, r.Warnings, r.Unmet, slowTakeover(r.Resolved))
	for _, w := range warnings {
		key, _, _ := strings.Cut(w, ":")
		fmt.Fprintf(out, "%s: warning: %s\n", p.Position(key), w)
	}
	return len(refusals), len(warnings)
}

// slowTakeover warns of replica.lag.time.max.ms, which many files set only to repeat Kafka's default.
func slowTakeover(properties map[string]string) []string {
	const key, usualWaitMs = "replica.lag.time.max.ms", 5000
	lag := config.Layers{Static: config.Complete(properties)}.Of(key)
	if lag.Source == config.Default || lag.Int64() <= usualWaitMs {
		return nil
	}
	return []string{fmt.Sprintf("%s: writes wait %s for an unfit follower; without this setting, they wait only a few seconds",
		key, manage.Meaning(key, lag.Text))}
}

// printCheck prints the problems of a file, and reports whether a new node starts with it.
func printCheck(env command.Env, p *serverconfig.File) bool {
	count, warnings := printProblems(env.Stdout, p)
	if count > 0 {
		fmt.Fprintf(env.Stdout, "%s: the configuration is invalid: %s\n", p.Name, command.Count(int64(count), "error"))
		return false
	}
	layers := config.Layers{Static: config.Complete(p.Values)}
	for _, note := range []string{config.FsyncNote(layers), config.MetricsNote(layers)} {
		if note != "" {
			fmt.Fprintf(env.Stdout, "%s: note: %s\n", p.Name, note)
		}
	}
	verdict := "the configuration is valid"
	if warnings > 0 {
		verdict += ", with " + command.Count(int64(warnings), "warning")
	}
	fmt.Fprintf(env.Stdout, "%s: %s, %s\n", p.Name, command.Count(int64(len(p.Values)), "setting"), verdict)
	return true
}

// printSettings prints settings with their sources.
func printSettings(env command.Env, p *serverconfig.File, all bool) {
	full := config.Complete(p.Values)
	timeouts := node.Timeouts(p.Values)
	const column = 60
	for _, e := range config.DescribeBroker(config.Layers{Static: full}) {
		_, given := p.Values[e.Key]
		source := settingSource(p, e)
		if !all && !given {
			continue
		}
		text := e.Text
		if e.Null {
			text = ""
			if e.Sensitive && given {
				text = "[hidden]"
			}
		}
		if used, ok := timeouts[e.Key]; ok {
			text = strconv.FormatInt(used.Milliseconds(), 10)
			if !given {
				source = "Quire's default"
			}
		}
		if o, ok := config.BrokerOption(e.Key); ok && o.Inert() {
			source += ", without effect in this version"
		} else if strings.HasPrefix(e.Key, "config.providers.") {
			if strings.HasSuffix(e.Key, ".class") { // a provider's parameters may be secrets
				text = p.Values[e.Key]
			}
		} else if !ok {
			source += ", unknown"
		}
		fmt.Fprintf(env.Stdout, "%-*s %s\n", column, e.Key+"="+text, source)
	}
}

// settingSource says where a value comes from.
func settingSource(p *serverconfig.File, e config.Entry) string {
	base := filepath.Base(p.Name)
	if value, given := p.Values[e.Key]; given {
		if o, ok := config.BrokerOption(e.Key); ok && o.Validate(value) != nil {
			return base + " has an invalid value; this is the default"
		}
		return base
	}
	if twin := map[string]string{"broker.id": "node.id", "node.id": "broker.id"}[e.Key]; p.Values[twin] != "" {
		return base + ", as " + twin
	}
	if e.Source == config.StaticBroker {
		for _, s := range e.Synonyms {
			if _, given := p.Values[s.Key]; given && s.Key != e.Key {
				return base + ", as " + s.Key
			}
		}
		return "Quire's single-node default" // config.Complete
	}
	if e.Key == config.ReplicationFactorKey {
		return fmt.Sprintf("default with one broker; it grows with the brokers, up to %d", config.ReplicasMax)
	}
	return "default"
}
