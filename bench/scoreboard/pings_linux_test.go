package scoreboard

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/testing/must"
)

// savePings writes test data for package fitness. log is that of a voter which was built with the tag recordpings.
func savePings(tb testing.TB, log, dir, cell string) {
	var ticks bytes.Buffer
	for line := range strings.Lines(log) {
		recorded, isPings := strings.CutPrefix(line, "pings ")
		if !isPings || !strings.HasSuffix(line, "\n") { // the voter is still writing
			continue
		}
		var tick struct {
			Local   int32
			Brokers []fitness.Broker
		}
		must.Succeed(tb, json.Unmarshal([]byte(recorded), &tick))
		for i := range tick.Brokers {
			round(&tick.Brokers[i].Report)
		}
		must.Succeed(tb, json.NewEncoder(&ticks).Encode(tick))
	}
	if ticks.Len() == 0 {
		tb.Fatal("-pings needs a binary that was built with -tags recordpings")
	}
	compressor := must.Get(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression)))
	file := filepath.Join(dir, strings.ReplaceAll(cell, "/", "_")+".jsonl.zst")
	must.Succeed(tb, os.WriteFile(file, compressor.EncodeAll(ticks.Bytes(), nil), 0o644))
}

// round drops the digits that cannot matter to a judge, so that the data compresses well.
func round(r *fitness.Report) {
	r.Work.At = r.Work.At.Round(time.Millisecond)
	for resource, total := range r.Work.Total {
		r.Work.Total[resource] = total / 1000 * 1000
	}
	for peer, l := range r.Links {
		l.Lag, l.Wait = l.Lag.Truncate(time.Millisecond), l.Wait.Truncate(time.Millisecond)
		l.RoundTrip = l.RoundTrip.Truncate(time.Millisecond)
		if l.Fetch > 0 {
			l.Fetch = max(l.Fetch.Truncate(time.Millisecond), time.Millisecond)
		}
		r.Links[peer] = l
	}
}
