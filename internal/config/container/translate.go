package container

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/config"
)

// protocolNames keeps the underscore of a listener that is named after its protocol.
var protocolNames = strings.NewReplacer("NAME_SASL_SSL_", "NAME_SASL__SSL_", "NAME_SASL_PLAINTEXT_", "NAME_SASL__PLAINTEXT_")

// translate rewrites the variables of an image as those of apache/kafka.
func (c *Config) translate(i *image) error {
	if i.marked != nil && i.marked(c.env) {
		c.image = i
	}
	var ignored []string
	for _, name := range slices.Sorted(maps.Keys(c.env)) {
		if target, ok := strings.CutSuffix(name, "_FILE"); ok && i.fromFile != nil && i.fromFile(target) && c.env[name] != "" {
			file := c.take(name)
			value, err := c.readSecret(file)
			if err != nil {
				if plainPath().MatchString(file) {
					err = fmt.Errorf("%q: %w", file, err)
				}
				return fmt.Errorf("%s must name a readable file: %w", name, err)
			}
			c.env[target], c.origins[target] = value, name
		} else if i.ignored(name) && !serviceLink().MatchString(name+"="+c.env[name]) {
			ignored = append(ignored, name)
		}
	}
	if len(ignored) > 0 && i.whyIgnored != "" {
		verb := "is"
		if len(ignored) > 1 {
			verb = "are"
		}
		c.Warnings = append(c.Warnings, fmt.Sprintf("%s %s ignored: %s", strings.Join(ignored, ", "), verb, i.whyIgnored))
	}
	var all []error
	for _, name := range slices.Sorted(maps.Keys(c.env)) {
		if rest, ok := strings.CutPrefix(name, i.prefix); ok && i.prefix != "" {
			all = append(all, c.rename(name, "KAFKA_"+protocolNames.Replace(rest)))
		} else if target, ok := i.aliases[name]; ok {
			all = append(all, c.rename(name, target))
		}
	}
	return errors.Join(all...)
}

// take removes a variable, and returns its value.
func (c *Config) take(name string) string {
	value := c.env[name]
	delete(c.env, name)
	return value
}

// spelling returns the name that the user gave a variable.
func (c *Config) spelling(name string) string { return cmp.Or(c.origins[name], name) }

// rename gives a variable another name. If that is set too, its value stays.
func (c *Config) rename(name, target string) error {
	value := c.take(name)
	switch other := strings.TrimSpace(c.env[target]); {
	case other == "":
		c.env[target], c.origins[target] = value, c.spelling(name)
	case strings.TrimSpace(value) != "" && strings.TrimSpace(value) != other:
		key, _ := propertyOf(target)
		return c.contradiction(c.spelling(target), c.spelling(name), config.Protects(key) || guardOfOtherImage(target) != "")
	}
	return nil
}

// contradiction returns an error if the two sources protect something, and otherwise leaves the decision to checkMistakes.
func (c *Config) contradiction(used, unused string, protects bool) error {
	err := fmt.Errorf("%s and %s contradict each other: remove one, or give both the same value", used, unused)
	if protects {
		return err
	}
	c.mistakes = append(c.mistakes, err)
	return nil
}

// checkMistakes stops a new node. One that has data has run like this before, and only gets warnings. keeps I5
func (c *Config) checkMistakes() error {
	if !slices.ContainsFunc(c.logDirs(), c.holdsData) {
		return errors.Join(c.mistakes...)
	}
	for _, err := range c.mistakes {
		c.Warnings = append(c.Warnings, err.Error())
	}
	return nil
}

// applyDefaults sets the variables that the container's image would.
func (c *Config) applyDefaults() {
	for name, value := range c.image.defaults {
		if key, _ := propertyOf(name); c.env[name] == "" && c.Properties[key] == "" {
			c.env[name] = value
		}
	}
}
