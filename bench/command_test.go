package bench

import (
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

// BenchmarkCommandStart times quire version, which is what every command pays to start. If QUIRE_PREVIOUS names another build, the two
// take turns.
func BenchmarkCommandStart(b *testing.B) {
	const runs = 101
	quire, err := program()
	must.Succeed(b, err)
	programs, units := []string{quire}, []string{"ms", "previous ms"}
	if previous := os.Getenv("QUIRE_PREVIOUS"); previous != "" {
		programs = append(programs, previous)
	}
	reportRounds(b, func() (figures []figure) {
		times := make([][]time.Duration, len(programs))
		for range runs {
			for i, path := range programs {
				began := time.Now()
				must.Succeed(b, exec.Command(path, "version").Run())
				times[i] = append(times[i], time.Since(began))
			}
		}
		for i := range programs {
			slices.Sort(times[i])
			figures = append(figures, figure{units[i], times[i][runs/2].Seconds() * 1000})
		}
		return figures
	})
}
