package client

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker is silent if a new connection to it brings no byte within a third of the command's timeout, but within these bounds.
const (
	silenceMin = time.Second
	silenceMax = 5 * time.Second
)

// A silence watches the connections of one command for brokers that do not answer. Such a broker stays in the metadata until it
// is fenced, and each request that franz-go sends to it would wait for its whole timeout. keeps I5, I6
type silence struct {
	limit time.Duration // 0: nothing is watched; it is set before the first connection

	mu        sync.Mutex
	brokers   map[int32]string           // their addresses, as Probe found them
	heard     map[string]bool            // the addresses that have sent a byte
	silent    map[string]time.Time       // when each was found silent
	waiting   map[*watchedConn]time.Time // since when each has waited for a response
	abandoned map[string]time.Time       // when a long wait for an address was last given up
}

func newSilence() *silence {
	return &silence{
		heard: map[string]bool{}, silent: map[string]time.Time{}, waiting: map[*watchedConn]time.Time{}, abandoned: map[string]time.Time{},
	}
}

// holdTime is how long something that was found counts. Afterwards a silent broker is tried again.
func (s *silence) holdTime() time.Duration { return 3 * s.limit }

func (s *silence) holds(found time.Time) bool { return time.Since(found) < s.holdTime() }

func silentError(address string) error {
	return &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("the broker at %s does not answer", address)}
}

// watch makes connections to a silent broker fail as those to a dead one do, so that their client turns to another broker.
func (s *silence) watch(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if s.limit == 0 {
			return dial(ctx, network, address)
		}
		if s.isSilent(address) {
			return nil, silentError(address)
		}
		greeting, giveUp := context.WithCancel(context.WithoutCancel(ctx))
		timer := time.AfterFunc(s.limit, func() {
			if s.declareSilent(address) {
				giveUp()
				s.awaitReturn(dial, network, address)
			}
		})
		dialing, cancel := context.WithCancel(ctx)
		defer cancel()
		context.AfterFunc(greeting, cancel)
		conn, err := dial(dialing, network, address)
		c := &watchedConn{Conn: conn, silence: s, address: address, greeting: greeting, timer: timer}
		if err != nil {
			timer.Stop()
			return nil, c.explain(err)
		}
		closeWhenDone(greeting, c)
		return c, nil
	}
}

// closeWhenDone interrupts the reader of a connection when ctx ends.
func closeWhenDone(ctx context.Context, conn net.Conn) {
	context.AfterFunc(ctx, func() {
		conn.Close() //nolint:errcheck // it may be closed already, and its reader reports the failure
	})
}

// awaitReturn keeps one request open at a silent broker, and ends its silence as soon as it answers. keeps I6
func (s *silence) awaitReturn(dial DialFunc, network, address string) {
	ctx, cancel := context.WithTimeout(context.Background(), s.holdTime())
	defer cancel()
	conn, err := dial(ctx, network, address)
	if err == nil {
		closeWhenDone(ctx, conn)
		_, err = conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0))
	}
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	// After any other failure the broker may have been restarted. A dead one fails its next connection at once.
	if err == nil || ctx.Err() == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.silent, address)
		delete(s.abandoned, address)
	}
}

func (s *silence) isSilent(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.holds(s.silent[address])
}

// declareSilent refuses unless another broker answers. Otherwise there is none to turn to, and the client itself may be slow.
func (s *silence) declareSilent(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, other := range s.brokers {
		if other != address && s.heard[other] && !s.holds(s.silent[other]) {
			s.silent[address] = time.Now()
			return true
		}
	}
	return false
}

// overdue returns the addresses from which a response has been awaited for long.
func (s *silence) overdue() (addresses []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c, since := range s.waiting {
		if s.isLong(since) {
			addresses = append(addresses, c.address)
		}
	}
	return addresses
}

func (s *silence) isLong(since time.Time) bool { return time.Since(since) > max(s.limit/2, silenceMin) }

// known returns the addresses of the brokers, by id. The caller does not change the map.
func (s *silence) known() map[int32]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.brokers
}

func (s *silence) learn(brokers map[int32]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.brokers = brokers
}

// causes says for each address that has lately failed to answer how it did so.
func (s *silence) causes() map[string]string {
	const unanswered = "has left a request unanswered"
	causes := map[string]string{}
	for _, address := range s.overdue() {
		causes[address] = unanswered
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for address, found := range s.abandoned {
		if s.holds(found) {
			causes[address] = unanswered
		}
	}
	for address, found := range s.silent {
		if s.holds(found) {
			causes[address] = "does not answer"
		}
	}
	return causes
}

// A watchedConn tells a silence when it waits for a response.
type watchedConn struct {
	net.Conn
	silence  *silence
	address  string
	greeting context.Context // ends if the broker is declared silent before its first byte
	timer    *time.Timer     // runs until that byte
}

func (c *watchedConn) Write(p []byte) (int, error) {
	s := c.silence
	s.mu.Lock()
	if _, waits := s.waiting[c]; !waits {
		s.waiting[c] = time.Now()
	}
	s.mu.Unlock()
	n, err := c.Conn.Write(p)
	return n, c.explain(err)
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.timer.Stop()
		s := c.silence
		s.mu.Lock()
		s.heard[c.address] = true
		delete(s.waiting, c)
		s.mu.Unlock()
	}
	return n, c.explain(err)
}

func (c *watchedConn) Close() error {
	c.timer.Stop()
	s := c.silence
	s.mu.Lock()
	if since, waits := s.waiting[c]; waits && s.isLong(since) {
		s.abandoned[c.address] = time.Now()
	}
	delete(s.waiting, c)
	s.mu.Unlock()
	return c.Conn.Close()
}

func (c *watchedConn) explain(err error) error {
	if err != nil && c.greeting.Err() != nil {
		return silentError(c.address)
	}
	return err
}

// WatchSilence makes a client that has not connected yet avoid silent brokers. timeout is that of the command.
func (a *Admin) WatchSilence(timeout time.Duration) {
	a.silence.limit = min(max(timeout/3, silenceMin), silenceMax)
}

// SilentBrokers asks some brokers at once, and returns in order those that are silent or cannot be reached. It follows WatchSilence.
func (a *Admin) SilentBrokers(ctx context.Context, ids []int32) (silent []int32) {
	// The watch judges a new connection. This timeout is for one that was open before its broker fell silent.
	ctx, cancel := context.WithTimeout(ctx, a.silence.limit*11/10)
	defer cancel()
	failures := make([]error, len(ids))
	var asking sync.WaitGroup
	for i, id := range ids {
		asking.Go(func() { _, failures[i] = a.Client.Broker(int(id)).Request(ctx, brokersRequest()) })
	}
	asking.Wait()
	for i, id := range ids {
		if failures[i] != nil {
			silent = append(silent, id)
		}
	}
	slices.Sort(silent)
	return silent
}

// NameSilentBrokers adds to the error of a command the brokers that have lately not answered, unless it names them already.
func (a *Admin) NameSilentBrokers(err error) error {
	var sentences []string
	for address, cause := range a.silence.causes() {
		if !strings.Contains(err.Error(), address) {
			sentences = append(sentences, fmt.Sprintf("%s %s.", a.nameOfAddress(address), cause))
		}
	}
	if len(sentences) == 0 {
		return err
	}
	slices.Sort(sentences)
	return fmt.Errorf("%w\n%s See quire cluster status", err, strings.Join(sentences, " "))
}

func (a *Admin) nameOfAddress(address string) string {
	for id, own := range a.silence.known() {
		if own == address {
			return fmt.Sprintf("Broker %d (%s)", id, address)
		}
	}
	return "The broker at " + address
}

func (a *Admin) brokerName(id int32) string {
	return fmt.Sprintf("broker %d (%s)", id, a.silence.known()[id])
}
