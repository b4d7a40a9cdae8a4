package serve

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/config/compose"
	"github.com/quire-log/quire/internal/config/container"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/security/auth"
)

// convertCompose prints the converted file even if a broker would not start, so that the user can see what the errors refer to.
func convertCompose(env command.Env, name, image string) (err error) {
	var text []byte
	if name != "-" {
		text, err = textfile.Read(name)
	} else if text, err = io.ReadAll(io.LimitReader(env.Stdin, compose.BytesMax+1)); err == nil {
		text, _, err = textfile.Decode(text)
	}
	if err != nil {
		return err
	}
	converted, notes, err := compose.Convert(string(text), image)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, note := range notes {
		fmt.Fprintln(env.Stderr, note)
	}
	if _, err := io.WriteString(env.Stdout, converted); err != nil {
		return err
	}
	brokers, err := compose.Brokers(converted, image)
	if err != nil {
		return err
	}
	var refused []string
	for _, b := range brokers {
		if !reportStart(env.Stderr, b) {
			refused = append(refused, strconv.Quote(b.Service))
		}
	}
	if len(refused) > 0 {
		return fmt.Errorf("%s would not start: correct the settings above, and convert the file again", strings.Join(refused, ", "))
	}
	return nil
}

// reportStart prints what the checks of a start say about a broker. It returns false if the broker is certain to fail them.
func reportStart(out io.Writer, b compose.Broker) bool {
	starts := true
	report := func(problem string, certain bool) {
		verdict := "may not start, unless its script, its files or the shell change this"
		if certain {
			verdict, starts = "would not start", false
		}
		fmt.Fprintf(out, "%q %s: %s\n", b.Service, verdict, problem)
	}
	allKnown := !b.Incomplete && len(b.Guessed) == 0
	c, err := b.Load()
	if err != nil {
		report(err.Error(), allKnown)
		return starts
	}
	properties := c.Effective()
	if properties["config.providers"] != "" {
		fmt.Fprintf(out, "%q was not checked, because config providers supply its settings.\n", b.Service)
		return true
	}
	for _, err := range serverconfig.InvalidValues(properties) {
		invalid, ok := errors.AsType[*config.InvalidError](err)
		report(c.Explain(err), ok && !slices.Contains(b.Guessed, c.Source(invalid.Key)))
	}
	unread, err := checkStart(b, c, properties)
	if err != nil {
		report(c.Explain(err), allKnown)
	} else if len(unread) > 0 {
		fmt.Fprintf(out, "%q was checked without its %s.\n", b.Service, strings.Join(unread, " and "))
	}
	return starts
}

// checkStart makes the checks of runContainer on an empty volume, and returns what it had to leave out.
func checkStart(b compose.Broker, c *container.Config, properties map[string]string) (unread []string, _ error) {
	if _, err := formatOptions(c); err != nil {
		return nil, err
	}
	if _, err := config.CheckStatic(properties); err != nil {
		return nil, err
	}
	c.MustBeFormatted = false // the user does that before the start
	if err := checkNewNode(c, properties); err != nil {
		return nil, err
	}
	l := config.Layers{Static: config.Complete(properties)}
	listeners, err := config.Listeners(l.Static, "listeners")
	if err != nil {
		return nil, err
	}
	protocols := l.ControllerListener() + ":" + cmp.Or(l.Protocol(l.ControllerListener()), "PLAINTEXT")
	for _, a := range listeners {
		protocols += "," + a.Name + ":" + a.Protocol
	}
	// A layer that needs the container's files is taken off the listeners, so that the other one is still checked.
	if without := withoutTLS.Replace(protocols); without != protocols {
		if needsFiles, err := c.UnreadStores(); err != nil {
			return nil, err
		} else if needsFiles {
			protocols, unread = without, append(unread, "TLS stores")
		}
	}
	if without := strings.ReplaceAll(protocols, ":SASL_", ":"); without != protocols {
		if needsFiles, err := loginsNeedFiles(b, c); err != nil {
			return nil, err
		} else if needsFiles {
			protocols, unread = without, append(unread, "SASL logins")
		}
	}
	properties["listener.security.protocol.map"] = protocols
	maps.DeleteFunc(properties, func(key, _ string) bool { // these may need files too, and no other image has them
		return strings.HasPrefix(key, "console.") || strings.HasPrefix(key, "admin.ssl.") || strings.HasPrefix(key, "schema.registry.")
	})
	return unread, node.CheckLogins(properties)
}

var withoutTLS = strings.NewReplacer(":SSL", ":PLAINTEXT", ":SASL_SSL", ":SASL_PLAINTEXT")

// loginsNeedFiles reports whether a broker has a JAAS file, a keytab or OAuth keys. It refuses a JAAS file that the container would lack.
func loginsNeedFiles(b compose.Broker, c *container.Config) (bool, error) {
	if name, ok := auth.SystemProperties(container.Variables(b.Environ)["KAFKA_OPTS"])["java.security.auth.login.config"]; ok {
		return true, b.Require("KAFKA_OPTS", strings.TrimPrefix(strings.TrimPrefix(name, "="), "file:"))
	}
	return c.JAASFile != "" || slices.ContainsFunc(slices.Collect(maps.Keys(c.Properties)), func(key string) bool {
		return strings.Contains(key, ".gssapi.") || strings.Contains(key, ".oauthbearer.")
	}), nil
}
