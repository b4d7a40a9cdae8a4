package admin

import (
	"context"
	"net/http"
	"net/url"

	"github.com/quire-log/quire/internal/admin/health"
)

// The methods in this file give the web console the results of the routes. The caller must check the permission for the route.

func routeRequest(ctx context.Context, path string, query url.Values) *http.Request {
	return (&http.Request{Method: http.MethodGet, URL: &url.URL{Path: path, RawQuery: query.Encode()}}).WithContext(ctx)
}

// View returns the current health.View. To build it, the node asks the active controller and the other nodes.
func (a *Server) View(ctx context.Context) *health.View { return a.views.view(ctx) }

// StorageEvents returns the result of /events.
func (a *Server) StorageEvents(ctx context.Context, query url.Values) []StorageEvent {
	return a.storageEvents(routeRequest(ctx, "/events", query))
}

// EventsOfGroup returns the result of /groups/events.
func (a *Server) EventsOfGroup(ctx context.Context, name string) []GroupEvent {
	return a.groupEvents(routeRequest(ctx, "/groups/events", url.Values{"group": {name}}))
}
