package rest

import (
	"time"

	"github.com/quire-log/quire/internal/admin"
)

// diskPatience is above that of package admin, whose partial answers some of these reports include.
const diskPatience = time.Second

// unlessDiskHangs makes a report fail instead of waiting for a disk that hangs, or for a lock that is held across its I/O.
func unlessDiskHangs[T any](c *call, report func() (T, error)) func() (T, error) {
	type result struct {
		value T
		err   error
	}
	return func() (T, error) {
		r, hung := admin.UnlessDiskHangs(c.diskWait, func() (r result) {
			r.value, r.err = report()
			return r
		})
		if hung != nil {
			return r.value, unavailable("broker %d waits for a disk: see the overview", c.node.ID)
		}
		return r.value, r.err
	}
}

// fromDisk is unlessDiskHangs for a whole route.
func fromDisk(handle func(*call) (any, error)) func(*call) (any, error) {
	return func(c *call) (any, error) {
		return unlessDiskHangs(c, func() (any, error) { return handle(c) })()
	}
}
