package serve

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config/container"
	"github.com/quire-log/quire/internal/kmeta"
)

const containerAbout = `Runs a node in the container image, or converts a compose file. The image's scripts call all commands but convert.`

const convertAbout = `Prints a compose file with Quire in place of its Kafka brokers, and without ZooKeeper.
FILE may be - for standard input.
It exits with 1 if a broker of that file would refuse its settings.`

// ContainerCommand is `quire container`.
// Its flags are persistent, because released command lines may give them before the subcommand.
func ContainerCommand(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "container", Short: "run a node in the container image, or convert a compose file", Long: containerAbout}
	c.SetErrPrefix("quire container:")
	flags := c.PersistentFlags()
	image := flags.String("image", "quire:local", "convert: the `NAME` of Quire's image")
	file := flags.StringP("config", "c", "", "run: take the settings from this `FILE` of configure; kafka-ready: client properties")
	keepID := flags.Bool("keep-cluster-id", false, "run: CLUSTER_ID is only for a volume that is not formatted")
	servers := flags.StringP("bootstrap-servers", "b", "", "kafka-ready: `HOST:PORT` of one or more brokers")
	convert := &cobra.Command{
		Use:               "convert [--image NAME] FILE",
		Short:             "print a compose file with Quire in place of Kafka",
		Long:              convertAbout,
		Example:           "  quire container convert docker-compose.yml > compose.quire.yml",
		Args:              command.ArgsOr(cobra.ExactArgs(1), "expected one compose file"),
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
		RunE:              func(_ *cobra.Command, args []string) error { return convertCompose(env, args[0], *image) },
	}
	run := &cobra.Command{
		Use:   "run [--config FILE [--keep-cluster-id]]",
		Short: "start a node from the variables of apache/kafka, cp-kafka or bitnami/kafka",
		Args:  command.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if err := exportCleanNames(); err != nil {
				return err
			}
			return command.Exit(runContainer(env, "/", os.Environ(), *file, *keepID))
		},
	}
	configure := &cobra.Command{
		Use:               "configure [FILE]",
		Short:             "write the node's settings to FILE, or only check the variables",
		Args:              command.ArgsOr(cobra.MaximumNArgs(1), "expected at most one file"),
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 1 {
				return container.Configure("/", os.Environ(), args[0])
			}
			_, err := container.Load("/", os.Environ())
			return err
		},
	}
	clusterID := &cobra.Command{
		Use:   "cluster-id",
		Short: "print the cluster id with which a start script formats the volume",
		Args:  command.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			c, err := container.Load("/", os.Environ())
			if err != nil {
				return err
			}
			_, err = fmt.Fprintln(env.Stdout, cmp.Or(c.ClusterID, kmeta.RandomUUID().String()))
			return err
		},
	}
	health := &cobra.Command{
		Use:   "health",
		Short: "exit with 0 if the node is ready, or runs in Docker Swarm",
		Args:  command.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if !inSwarm("/") {
				return containerHealth("/", os.Environ())
			}
			fmt.Fprintln(env.Stdout,
				"The node was not asked: in Docker Swarm, other nodes cannot find a task until its health check passes.")
			return nil
		},
	}
	const readyMisuse = "kafka-ready takes a number of brokers and a number of seconds"
	ready := &cobra.Command{
		Use:   "kafka-ready -b HOST:PORT [-c FILE] BROKERS SECONDS",
		Short: "wait until a cluster has that many brokers",
		Args:  command.ArgsOr(cobra.ExactArgs(2), readyMisuse),
		RunE: func(_ *cobra.Command, args []string) error {
			brokers, brokersErr := strconv.ParseUint(args[0], 10, 16)
			timeout, timeoutErr := time.ParseDuration(strings.TrimSuffix(args[1], "s") + "s")
			if brokersErr != nil || timeoutErr != nil {
				return command.Usagef(readyMisuse)
			}
			return awaitBrokers(*servers, *file, int(brokers), timeout)
		},
	}
	return command.Group(c, nil, convert, run, configure, clusterID, health, ready)
}
