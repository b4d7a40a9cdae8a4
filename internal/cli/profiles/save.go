package profiles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/serde"
)

const saveAbout = `Saves a connection as a client properties file that only you can read. Relative paths in it are made absolute.
Profiles are in QUIRE_PROFILE_DIR, by default ~/.config/quire/profiles on Linux.
A profile's credentials are used only with the addresses that it was saved with.`

const saveExample = `  quire profile save local --command-config secure/client.properties --use
  quire profile save prod --bootstrap-server kafka.example.com:9092 --tls --user shop`

// loginModules are the mechanisms with a password.
var loginModules = map[string]string{
	"SCRAM-SHA-512": "org.apache.kafka.common.security.scram.ScramLoginModule",
	"SCRAM-SHA-256": "org.apache.kafka.common.security.scram.ScramLoginModule",
	"PLAIN":         "org.apache.kafka.common.security.plain.PlainLoginModule",
}

func save(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "save NAME [--bootstrap-server HOST:PORT] [--command-config FILE]",
		Short:   "save a cluster's address and credentials under a name",
		Long:    saveAbout,
		Example: saveExample,
		Args:    command.Args(1, 1, "a name"),
	}
	servers := c.Flags().String("bootstrap-server", "", "`HOST:PORT` of one or more brokers, with commas")
	file := c.Flags().String("command-config", "", "copy the client properties of `FILE`")
	useTLS := c.Flags().Bool("tls", false, "connect with TLS, and trust the system's certificate authorities")
	ca := c.Flags().String("ca", "", "connect with TLS, and trust the certificates in this PEM `FILE`")
	user := c.Flags().String("user", "", "log in as `NAME`, and ask for the password")
	mechanism := c.Flags().String("mechanism", "", "the `MECHANISM` of --user: SCRAM-SHA-512 (the default), SCRAM-SHA-256 or PLAIN")
	command.Offer(c.Flags(), "mechanism", "SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN")
	registry := c.Flags().String("schema-registry", "", "the `URL` of a schema registry, for quire consume and quire produce")
	fromStdin, yes := command.PasswordStdinFlag(c), command.YesFlag(c)
	dryRun := command.DryRunFlag(c)
	current := c.Flags().Bool("use", false, "also make it the profile in use")
	c.RunE = func(_ *cobra.Command, words []string) error {
		ctx := context.Background()
		*mechanism = strings.ToUpper(*mechanism)
		switch {
		case *servers == "" && *file == "":
			return command.Usagef("expected --bootstrap-server or --command-config")
		case *user == "" && (*fromStdin || *mechanism != ""):
			return command.Usagef("--password-stdin and --mechanism need --user")
		case *mechanism != "" && loginModules[*mechanism] == "":
			return command.Usagef("no mechanism %q; others than these need --command-config", *mechanism)
		}
		name := words[0]
		return withProfiles(func(p connect.Profiles) error {
			path, err := p.Path(name)
			if err != nil {
				return err
			}
			props := client.Properties{}
			if *file != "" {
				if props, err = client.ReadProperties(*file); err != nil {
					return err
				}
			}
			if props["bootstrap.servers"] = cmp.Or(*servers, props["bootstrap.servers"]); props["bootstrap.servers"] == "" {
				return fmt.Errorf("%s has no bootstrap.servers: add --bootstrap-server", *file)
			}
			if *ca != "" {
				props["ssl.truststore.type"], props["ssl.truststore.location"] = "PEM", *ca
				delete(props, "ssl.truststore.password")
				delete(props, "ssl.truststore.certificates")
			}
			if *registry != "" {
				if err := setRegistry(props, *registry); err != nil {
					return err
				}
			}
			if _, err := os.Stat(path); err == nil {
				if err := command.Confirm(ctx, env, "Replace profile "+name+"?", *yes || *dryRun); err != nil {
					return err
				}
			}
			if *user != "" {
				password, err := command.ReadPassword(ctx, env, *fromStdin, "Password of "+*user+": ")
				if err != nil {
					return err
				}
				setLogin(props, *mechanism, *user, password)
			}
			if *user != "" || *useTLS || *ca != "" {
				setProtocol(props, *useTLS || *ca != "", *user != "")
			}
			if err := errors.Join(makeAbsolute(props), connect.Check(props)); err != nil {
				return err
			}
			if *dryRun {
				return command.PrintPlan(env, fmt.Sprintf("Would write profile %s to %s.", name, path), false)
			}
			var text strings.Builder
			for _, key := range slices.Sorted(maps.Keys(props)) {
				text.WriteString(config.FormatProperty(key, props[key]))
			}
			if err := writePrivate(path, text.String()); err != nil {
				return err
			}
			if *current {
				return makeCurrent(env, p, name)
			}
			fmt.Fprintf(env.Stdout, "Saved profile %s. Choose it with --profile %[1]s, or with quire profile use %[1]s.\n", name)
			return nil
		})
	}
	return c
}

// setRegistry names the schema registry. It refuses to replace another one, whose login would then go to this one.
func setRegistry(props client.Properties, url string) error {
	const key = connect.RegistryPrefix + serde.URLKey
	if _, err := serde.NewRegistry(connect.RegistryPrefix, map[string]string{key: url}); err != nil {
		return fmt.Errorf("--schema-registry: %w", err)
	}
	if props[key] != "" && props[key] != url {
		return fmt.Errorf("--command-config names another registry: remove --schema-registry, or change %s in the file", key)
	}
	props[key] = url
	return nil
}

var jaasEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// setLogin replaces the user of the properties.
func setLogin(props client.Properties, mechanism, user, password string) {
	setRegistryLogin(props, user+":"+password)
	if mechanism == "" && loginModules[props["sasl.mechanism"]] != "" {
		mechanism = props["sasl.mechanism"]
	}
	props["sasl.mechanism"] = cmp.Or(mechanism, "SCRAM-SHA-512")
	props["sasl.jaas.config"] = fmt.Sprintf(`%s required username="%s" password="%s";`,
		loginModules[props["sasl.mechanism"]], jaasEscapes.Replace(user), jaasEscapes.Replace(password))
	delete(props, "admin.username")
	delete(props, "admin.password")
}

// setRegistryLogin replaces the schema registry's login if that is the Kafka login, as it is for the built-in registry.
func setRegistryLogin(props client.Properties, userInfo string) {
	old, err := auth.ParseJAAS(props["sasl.jaas.config"])
	if err != nil { // the properties have no Kafka login
		return
	}
	for _, key := range []string{serde.UserInfoKey, connect.RegistryPrefix + serde.UserInfoKey} {
		if props[key] == old.Options["username"]+":"+old.Options["password"] {
			props[key] = userInfo
		}
	}
}

// setProtocol adds TLS or a login to security.protocol. It never removes either.
func setProtocol(props client.Properties, encrypts, logsIn bool) {
	was := strings.ToUpper(strings.TrimSpace(props["security.protocol"]))
	protocol := "PLAINTEXT"
	if encrypts || strings.HasSuffix(was, "SSL") {
		protocol = "SSL"
	}
	if logsIn || strings.HasPrefix(was, "SASL_") {
		protocol = "SASL_" + protocol
	}
	props["security.protocol"] = protocol
}

// Each pattern has three groups: what precedes a path, the path, and what follows.
var (
	wholePath    = lazy.Regexp(`^(\s*)([^$\s].*?)(\s*)$`)
	providerPath = lazy.Regexp(`(\$\{[^}:]+:)([^}:]+)(:[^}]*\})`)
	jaasPath     = lazy.Regexp(`(\b(?:keyTab|ticketCache)\s*=\s*")([^"$][^"]*)(")`)
)

// makeAbsolute rewrites the relative paths in properties, resolving them against the working directory.
func makeAbsolute(props client.Properties) error {
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	rewrite := func(pattern *regexp.Regexp, value, dir string) string {
		return pattern.ReplaceAllStringFunc(value, func(match string) string {
			m := pattern.FindStringSubmatch(match)
			if filepath.IsAbs(m[2]) || strings.Contains(m[2], ":") { // a colon marks a URL
				return match
			}
			return m[1] + filepath.Join(dir, m[2]) + m[3]
		})
	}
	for key, value := range props {
		if props.Has("config.providers") {
			value = rewrite(providerPath(), value, dir)
		}
		if strings.HasSuffix(key, ".location") || strings.HasSuffix(key, ".file") {
			value = rewrite(wholePath(), value, dir)
		} else if key == "sasl.jaas.config" {
			value = rewrite(jaasPath(), value, jaasEscapes.Replace(dir))
		}
		props[key] = value
	}
	return nil
}
