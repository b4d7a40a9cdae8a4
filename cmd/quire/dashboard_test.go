package main

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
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
	mirror, err := os.ReadFile("../../internal/cli/mirror/metrics.go")
	if err != nil {
		t.Fatal(err)
	}
	table, err := os.ReadFile("../../internal/cli/table/progress.go")
	if err != nil {
		t.Fatal(err)
	}
	declared, ofCommands := monitoringPage(t), metric.FindAllString(string(mirror)+string(table), -1)
	for _, name := range names {
		if !strings.Contains(declared, "| `"+strings.TrimSuffix(name, "_bucket")+"` |") && !slices.Contains(ofCommands, name) {
			t.Errorf("there is no metric %s", name)
		}
	}
}

func TestEveryAlertNamesItsSubjectAndItsRemedy(t *testing.T) {
	alerts, err := os.ReadFile("../../docs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	subject, runbook := regexp.MustCompile(`summary: .*\$labels\.`), regexp.MustCompile(`runbook_url: ([^#\n]+)#?(.*)`)
	for _, rule := range strings.Split(string(alerts), "- alert: ")[1:] {
		name, _, _ := strings.Cut(rule, "\n")
		link := runbook.FindStringSubmatch(rule)
		if link == nil || !subject.MatchString(rule) {
			t.Errorf("%s lacks a runbook_url, or a label in its summary", name)
			continue
		}
		page, err := os.ReadFile("../../" + link[1])
		heading := "# " + strings.ReplaceAll(link[2], "-", " ")
		words := strings.NewReplacer(".", "", "-", " ").Replace(string(page)) // an anchor has no dots, and hyphens for spaces
		if err != nil || !strings.Contains(strings.ToLower(words), heading) {
			t.Errorf("%s: no heading %q in %s (%v)", name, heading, link[1], err)
		}
	}
}
