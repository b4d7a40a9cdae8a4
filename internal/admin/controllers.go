package admin

import "net/http"

// A Controller is one entry of /controllers. It shows a controller's registration, which Kafka's protocol gives only on
// controller listeners.
type Controller struct {
	ID        int32                `json:"id"`
	Listeners []ControllerListener `json:"listeners"`
	// Outdated means that a newer process of the node has registered as a broker only.
	Outdated bool `json:"outdated,omitempty"`
}

// A ControllerListener is an address of a Controller.
type ControllerListener struct {
	Name string `json:"name"`
	Host string `json:"host"`
	Port uint16 `json:"port"`
}

func (a *Server) showControllers(w http.ResponseWriter, _ *http.Request) {
	img := a.node.Image()
	all := []Controller{}
	for c := range img.Controllers() {
		b := img.Broker(c.ID)
		shown := Controller{ID: c.ID, Outdated: b != nil && !b.Fenced && b.IncarnationID != c.IncarnationID}
		for _, e := range c.Endpoints {
			shown.Listeners = append(shown.Listeners, ControllerListener{e.Listener, e.Host, e.Port})
		}
		all = append(all, shown)
	}
	writeJSON(w, all)
}
