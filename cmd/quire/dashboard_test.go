package main

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestDashboardAndAlertsUseDeclaredMetrics(t *testing.T) {
	dashboard, err := os.ReadFile("../../docs/grafana.json")
	metric := regexp.MustCompile(`quire_\w+`)
	if err != nil || !json.Valid(dashboard) || !metric.Match(dashboard) {
		t.Fatalf("the dashboard is not JSON with metrics (%v)", err)
	}
	alerts, err := os.ReadFile("../../docs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	names := metric.FindAllString(string(dashboard)+string(alerts), -1)
	declared := monitoringPage(t)
	for _, name := range names {
		if !strings.Contains(declared, "| `"+strings.TrimSuffix(name, "_bucket")+"` |") {
			t.Errorf("there is no metric %s", name)
		}
	}
}
