package bench

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/security/tlsio"
)

// BenchmarkTLS measures one broker's CPU under TLS 1.3, with one connection. Each iteration produces 256 MiB at each
// batch size, and fetches it in responses of 1 MiB. The first rounds warm the broker up.
func BenchmarkTLS(b *testing.B) {
	const bytesEach, warmUps = 256 << 20, 5
	eachClusterOf(b, 1, func(c *cluster) {
		secure, n := c.startTLSNode()
		results, topics := map[string][]float64{}, 0
		measure := func(name string, work func()) {
			before := n.cpu(c.b)
			work()
			results[name] = append(results[name], (n.cpu(c.b)-before)*(1<<30)/bytesEach)
		}
		round := func() {
			for _, size := range []int{16 << 10, 128 << 10} {
				topics++
				topic, batch := fmt.Sprint("t", topics), pack(size, 1000)
				_, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}}}).RequestWith(c.b.Context(), n)
				c.must(err)
				c.write(0, topic, 0)
				c.warmPageCache(bytesEach)
				measure(fmt.Sprintf("produce-%dKiB", size>>10), func() { c.must(pipeline(secure, topic, 0, batch, bytesEach/len(batch))) })
				measure("fetch", func() { c.fetchAll(secure, topic, bytesEach) })
				_, err = (&kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}}).RequestWith(c.b.Context(), n)
				c.must(err)
				time.Sleep(time.Second / 2) // the files are removed
			}
		}
		for range warmUps {
			round()
		}
		clear(results)
		for c.b.Loop() {
			round()
		}
		for name, values := range results {
			c.reportMedian(values, name+"-cpu-s/GiB")
		}
		c.b.Log(tls.CipherSuiteName(secure.State().CipherSuite))
	})
}

// startTLSNode starts node 0 alone, and connects to its TLS listener.
func (c *cluster) startTLSNode() (*tlsio.Conn, node) {
	c.addTLSListeners()
	c.set("socket.send.buffer.bytes=-1\nsocket.receive.buffer.bytes=-1\n")
	c.start(0)
	conn, err := tlsio.Client(c.b.Context(), dial(c.b, node{addr: c.tlsAddress(0)}), &tls.Config{InsecureSkipVerify: true})
	c.must(err)
	return conn, c.nodes[0]
}

// fetchAll reads a partition of 1,000-byte records from its start.
func (c *cluster) fetchAll(conn net.Conn, topic string, bytes int) {
	const responseBytes = 1 << 20
	buf, p := make([]byte, responseBytes), kmsg.NewFetchRequestTopicPartition()
	for p.PartitionMaxBytes = responseBytes; bytes > 0; p.FetchOffset += 1000 {
		req := &kmsg.FetchRequest{Version: 11, ReplicaID: -1, MaxBytes: responseBytes, SessionEpoch: -1,
			Topics: []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}}
		_, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
		c.must(err)
		got := answer(c.b, conn, buf)
		if got < responseBytes/2 {
			c.b.Fatalf("%d bytes at offset %d", got, p.FetchOffset)
		}
		bytes -= got
	}
}

func (c *cluster) tlsAddress(id int) string { return fmt.Sprint("127.0.0.1:", c.port+20+id) }

// addTLSListeners gives each node a second listener for clients. Replication stays in plaintext.
func (c *cluster) addTLSListeners() {
	identity, err := certgen.NewAuthority("bench", 24*time.Hour)
	c.must(err)
	store := filepath.Join(c.dir, "node.pem")
	c.must(os.WriteFile(store, []byte(identity.KeyPEM+identity.CertPEM), 0o600))
	for id, n := range c.nodes {
		properties, err := os.ReadFile(c.properties(id))
		c.must(errors.Join(err, os.WriteFile(c.properties(id), fmt.Appendf(properties, `listeners=PLAINTEXT://%s,SSL://%s,CONTROLLER://127.0.0.1:%d
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT
ssl.keystore.type=PEM
ssl.keystore.location=%s
ssl.cipher.suites=TLS_AES_128_GCM_SHA256
`, n.addr, c.tlsAddress(id), c.port+id, store), 0o600)))
	}
}
