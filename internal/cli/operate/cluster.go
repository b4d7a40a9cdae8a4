package operate

import "github.com/quire-log/quire/internal/cli/command"

// Cluster is `quire cluster`.
func Cluster(env command.Env, args []string) int {
	return command.Dispatch(env, "quire cluster", []command.Subcommand{
		{Name: "add-voter", Summary: "make controllers voters of the quorum", Run: AddVoter},
		{Name: "remove-voter", Summary: "take a node's vote away", Run: RemoveVoter},
	}, args)
}
