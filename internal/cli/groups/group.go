package groups

import (
	"github.com/quire-log/quire/internal/cli/command"
)

const groupAbout = `Example:
  quire group reset --group billing --topic orders --to-datetime 2026-01-31T12:00:00.000

Usage: quire group COMMAND

Commands:
  reset   reset a group's offsets while its consumers run
  lag     show consumer lag in records and seconds
  events  list joins, leaves and rebalances with their causes

See quire group COMMAND --help.
`

// Group is `quire group`: what Kafka's tools cannot do for groups.
func Group(env command.Env, args []string) int {
	c := command.NewParser(env, "quire group", groupAbout)
	run := map[string]command.Func{"reset": groupReset, "lag": groupLag, "events": groupEvents}
	switch {
	case len(args) == 0:
		return c.UsageError("expected a command")
	case run[args[0]] != nil:
		return run[args[0]](env, args[1:])
	}
	words, ok, code := c.Parse(args)
	if !ok {
		return code
	}
	if len(words) == 0 {
		return c.UsageError("expected a command")
	}
	return c.UsageError("no command %q", words[0])
}
