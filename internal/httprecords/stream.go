package httprecords

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"time"
)

const (
	eventsType = "text/event-stream"
	// keepAlive is the longest silence of a stream. Proxies close a connection that is quiet for long.
	keepAlive = 10 * time.Second
	// sendTime bounds the wait for a client that does not read.
	sendTime = time.Minute
)

// stream sends each record as a server-sent event, whose id is the cursor after it. keeps I3
func (c *call) stream(r *reader, at cursor) error {
	stop, err := c.startWaiting()
	if err != nil {
		return err
	}
	defer stop()
	var pacing poller
	var sentAt time.Time
	for since, alive := time.Now(), true; alive; {
		p, w, done := c.hold(r, at, math.MaxInt64, since)
		ends := p.failure != nil && !p.failure.mayPass()
		if ends && sentAt.IsZero() {
			done()
			return p.failure
		}
		text := p.text.Bytes()
		if sentAt.IsZero() { // a client that loses the connection before the first record goes on from here
			c.beginEvents()
			text = append(append(at.appendTo([]byte("retry: 1000\nid: ")), "\n\n"...), text...)
		}
		if len(text) == 0 && time.Since(sentAt) >= keepAlive {
			text = append(p.cursor.appendTo([]byte("id: ")), "\n\n"...)
			if p.failure != nil {
				text = append(text, failureEvent(p.failure)...)
			}
		}
		if ends {
			text = append(text, failureEvent(p.failure)...)
		}
		if len(text) > 0 {
			alive, sentAt = c.sendEvents(w, text), time.Now()
		}
		done()
		if at = p.cursor; alive && !ends {
			since, alive = pacing.wait(c.r.Context(), p, keepAlive)
		}
		alive = alive && !ends && c.isStillAuthorized()
	}
	return nil
}

// isStillAuthorized tells the client if it is not. keeps I4
func (c *call) isStillAuthorized() bool {
	err := c.authorize(c.r.Pattern)
	if err != nil {
		c.sendEvents(c.w, failureEvent(failureOf(err)))
	}
	return err == nil
}

func (c *call) beginEvents() {
	c.w.Header().Set("Content-Type", eventsType)
	c.w.Header().Set("X-Accel-Buffering", "no") // for nginx
}

// sendEvents reports whether the client has taken them.
func (c *call) sendEvents(w http.ResponseWriter, text []byte) bool {
	control := http.NewResponseController(c.w)
	return control.SetWriteDeadline(time.Now().Add(sendTime)) == nil && c.send(w, text) && control.Flush() == nil
}

// failureEvent is not named error, which EventSource uses for a lost connection.
func failureEvent(f *failure) []byte {
	body, _ := json.Marshal(f.body()) //nolint:errcheck // strings always encode
	return fmt.Appendf(nil, "event: failure\ndata: %s\n\n", body)
}
