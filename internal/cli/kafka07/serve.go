package kafka07

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/storage/kafka07"
)

func classicServe(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "serve DIR",
		Short: "answer the requests of Kafka 0.7 on a TCP port",
		Long: "Answers the requests of Kafka 0.7 (produce, fetch, multi-fetch, multi-produce, offsets) from the logs in a directory,\n" +
			"until SIGTERM or Ctrl-C.",
		Args:              oneDirectory,
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
	}
	listen := c.Flags().String("listen", "127.0.0.1:9092", "`ADDRESS` to listen on")
	partitions := c.Flags().Int32("partitions", 1, "`N` partitions per topic, unless more exist on disk")
	keepBytes := c.Flags().Int64("retention-bytes", 0, "`BYTES` to retain per partition (0: no limit)")
	keepTime := c.Flags().Duration("retention", 0, "delete segments not modified for this long (0: no limit)")
	interval := c.Flags().Duration("cleanup-interval", 10*time.Minute, "interval between retention checks")
	config := logFlags(c.Flags())
	c.RunE = func(_ *cobra.Command, args []string) error {
		dir := args[0]
		var policies []kafka07.Policy
		if *keepBytes > 0 {
			policies = append(policies, kafka07.KeepBytes(*keepBytes))
		}
		if *keepTime > 0 {
			policies = append(policies, kafka07.OlderThan(*keepTime))
		}
		var deletes kafka07.Policy
		if len(policies) > 0 {
			deletes = kafka07.Any(policies...)
		}
		signals := env.Signals()
		log := slog.New(slog.NewTextHandler(env.Stderr, nil))
		m, err := kafka07.OpenManager(kafka07.ManagerOptions{
			FS: vfs.OS(), Dir: dir, Config: config(), Delete: deletes, CleanInterval: *interval, Partitions: *partitions, Log: log,
		})
		if err != nil {
			return err
		}
		l, err := net.Listen("tcp", *listen)
		if err != nil {
			return errors.Join(err, m.Close())
		}
		server := kafka07.NewServer(m, kafka07.ServerOptions{Log: log})
		fmt.Fprintf(env.Stdout, "Serving %d logs to Kafka 0.7 clients at %s; Ctrl-C or SIGTERM stops.\n", len(m.Logs()), l.Addr())
		served := make(chan error, 1)
		go func() { served <- server.Serve(l) }()
		select {
		case err = <-served:
		case sig := <-signals:
			log.Info("stopping", "signal", sig.String())
		}
		server.Close()
		if err := errors.Join(err, m.Close()); err != nil {
			return err
		}
		return nil
	}
	return c
}
