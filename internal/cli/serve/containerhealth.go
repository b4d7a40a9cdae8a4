package serve

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/config"
)

const healthTimeout = 4 * time.Second

// containerHealth asks /readyz. Without an admin listener it connects to each listener, which a broker opens once it is ready.
func containerHealth(root string, environ []string) error {
	if reason, err := os.ReadFile(filepath.Join(root, pendingFile)); err == nil {
		return fmt.Errorf("the cluster lacks what %s declares: %s", pendingVariables, reason)
	}
	file, saved, err := serverconfig.OfContainer(root, environ)
	if err != nil {
		return err
	}
	properties, err := config.ResolveProviders(file.Values)
	if err != nil {
		return err
	}
	l := config.Layers{Static: config.Complete(properties)}
	host, port, err := net.SplitHostPort(l.Of("admin.listener").Text)
	if err != nil || port == "0" {
		return dialListeners(l)
	}
	if _, set := properties["admin.listener"]; saved && !set { // until this node has started, the default port may be another's
		if err := dialListeners(l); err != nil {
			return err
		}
	}
	return askReady(localAddress(host, port))
}

func dialListeners(l config.Layers) error {
	listeners, err := config.Listeners(l.Static, "listeners")
	if err != nil {
		return err
	}
	for _, a := range listeners {
		if l.HasRole("broker") && a.Name == l.ControllerListener() {
			continue
		}
		conn, err := net.DialTimeout("tcp", localAddress(a.Host, strconv.Itoa(int(a.Port))), healthTimeout)
		if err != nil {
			return err
		}
		conn.Close()
	}
	return nil
}

func localAddress(host, port string) string {
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}

func askReady(address string) error {
	web := http.Client{Timeout: healthTimeout, Transport: &http.Transport{DisableKeepAlives: true}} // ignores HTTP_PROXY
	resp, err := web.Get("http://" + address + "/readyz")
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	reason, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(reason)))
	}
	return err
}
