package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
)

const (
	accountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	// rackFile lets a container restart while the API server is down.
	rackFile = runDir + "/node/rack"

	apiTimeout   = 10 * time.Second
	nodeBytesMax = 4 << 20
)

// rack returns a label of the Kubernetes node that runs a broker, or "" without racks.
func (p *pod) rack(ctx context.Context, m member) (string, error) {
	if p.RackLabel == "" || !m.isBroker() {
		return "", nil
	}
	if saved, err := os.ReadFile(p.path(rackFile)); !errors.Is(err, fs.ErrNotExist) {
		return string(saved), err
	}
	name := p.getenv("NODE_NAME")
	labels, err := p.nodeLabels(ctx, name)
	if err != nil {
		return "", fmt.Errorf("racks.label: reading the Kubernetes node %s: %w", name, err)
	}
	rack := labels[p.RackLabel]
	if rack == "" {
		return "", fmt.Errorf("racks.label: the Kubernetes node %s has no label %s", name, p.RackLabel)
	}
	return rack, p.write(rackFile, []byte(rack))
}

func (p *pod) nodeLabels(ctx context.Context, name string) (map[string]string, error) {
	token, tokenErr := os.ReadFile(p.path(accountDir, "token"))
	ca, caErr := os.ReadFile(p.path(accountDir, "ca.crt"))
	if err := errors.Join(tokenErr, caErr); err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca) // without one, the handshake fails
	server := net.JoinHostPort(p.getenv("KUBERNETES_SERVICE_HOST"), p.getenv("KUBERNETES_SERVICE_PORT"))
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+server+"/api/v1/nodes/"+url.PathEscape(name), nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	api := http.Client{Timeout: apiTimeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	resp, err := api.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var answer struct {
		Message  string
		Metadata struct{ Labels map[string]string }
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, nodeBytesMax)).Decode(&answer)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", resp.Status, answer.Message)
	}
	return answer.Metadata.Labels, err
}
