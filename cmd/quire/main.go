// Command quire is a Kafka broker and all of Kafka's command-line tools.
package main

import (
	"fmt"
	"os"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/cli"
)

func main() {
	if err := memory.Follow(); err != nil {
		fmt.Fprintln(os.Stderr, "quire:", err)
	}
	os.Exit(cli.Main(os.Args, os.Stdin, os.Stdout, os.Stderr))
}
