//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
)

// monitoringExample returns the path of a file in examples/watching.
func monitoringExample(name string) string { return filepath.Join("..", "examples", "watching", name) }

func monitoringText(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func promtool(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command("promtool", args...).CombinedOutput(); err != nil {
		t.Errorf("promtool %v, of Debian's package prometheus: %v\n%s", args, err, out)
	}
}

// Each alert has a test and is listed in the manual. So are its metrics, and that list is checked
// against the program.
func TestAlertsAreTestedAndDocumented(t *testing.T) {
	for path, names := range map[string]string{monitoringExample("alerts_test.yml"): `Sheaf\w+`, "../docs/reference/monitoring.md": `Sheaf\w+|sheaf_\w+`} {
		text := monitoringText(t, path)
		for _, name := range regexp.MustCompile(names).FindAllString(monitoringText(t, monitoringExample("alerts.yml")), -1) {
			if !regexp.MustCompile(strings.Replace(name, "sheaf_", "`", 1) + `\b`).MatchString(text) {
				t.Errorf("%s is not in %s", name, path)
			}
		}
	}
}

func TestAlerts(t *testing.T) {
	lab.Parallel(t)
	promtool(t, "check", "rules", "--lint-fatal", monitoringExample("alerts.yml"))
	promtool(t, "test", "rules", monitoringExample("alerts_test.yml"), monitoringExample("fleet_test.yml"))
}

// Each query of the dashboard finds something among the series of a running gateway, with the
// labels that its legend names. With summary metrics, that holds for all but the folded panels.
func TestDashboard(t *testing.T) {
	for _, detail := range []string{"peers", "summary"} {
		t.Run(detail, func(t *testing.T) { testDashboard(t, detail) })
	}
}

// A panel is a part of a Grafana dashboard. A folded row has further panels.
type panel struct {
	Targets []struct{ Expr, LegendFormat string }
	Panels  []panel
}

func testDashboard(t *testing.T, detail string) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.Broker().StartMosquitto()
	gateways := l.Configure(lab.TunnelOptions{})
	g := gateways[0]
	top := "metrics = \"127.0.0.1:9747\"\nprice = \"4 EUR/GB\"\nbudget = \"1 GB/month\"\nmonth_file = \"month\"\n" +
		fmt.Sprintf("peer_budget = '1 GB'\nmetrics_detail = %q\n", detail)
	if err := os.WriteFile(g.Config, []byte(top+monitoringText(t, g.Config)), 0o600); err != nil {
		t.Fatal(err)
	}
	gateways[1].Start()
	g.Start()
	l.WaitUp(gateways...)
	g.Site.LAN.Run("mosquitto_pub", "-h", l.Broker().Host4.String(), "-t", "a", "-m", "b", "-q", "1")
	var metrics string
	lab.Eventually(t, lab.Seconds(30, 30), func() string {
		metrics = g.Site.Router.Run("bash", "-c", `exec 3<>/dev/tcp/127.0.0.1/9747; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; cat <&3`)
		last := map[string]string{"peers": "sheaf_peer_clock_offset_seconds{", "summary": "sheaf_site_bill_bytes{"}[detail]
		return lab.MissingUnless(strings.Contains(metrics, "PUBLISH") && strings.Contains(metrics, last), metrics)
	})

	rules, err := filepath.Abs(monitoringExample("alerts.yml"))
	if err != nil {
		t.Fatal(err)
	}
	test := fmt.Appendf(nil, "rule_files: [%q]\ntests:\n- interval: 1m\n  input_series:\n", rules)
	for _, m := range regexp.MustCompile(`(?m)^(\w+)(?:\{(.*)\})? \S+$`).FindAllStringSubmatch(metrics, -1) {
		test = fmt.Appendf(test, "  - {series: %q, values: 1+1x5}\n", m[1]+`{instance="g",`+m[2]+"}")
	}
	var dashboard panel
	// The gateway only dials, so it is a fleet of its own.
	variables := strings.NewReplacer("$fleet", "g", "$gateway", "g", "$peer", ".+", "$__rate_interval", "5m", "$__range", "5m")
	if err := json.Unmarshal([]byte(variables.Replace(monitoringText(t, monitoringExample("dashboard.json")))), &dashboard); err != nil || dashboard.Panels == nil {
		t.Fatalf("no panels: %v", err)
	}
	test = append(test, "  promql_expr_test:\n"...)
	panels := dashboard.Panels
	if detail == "peers" {
		panels = append(panels, panels[len(panels)-1].Panels...)
	}
	for _, p := range panels {
		for _, q := range p.Targets {
			for _, label := range regexp.MustCompile(`\{\{(\w+)\}\}`).FindAllStringSubmatch(q.LegendFormat, -1) {
				q.Expr = fmt.Sprintf("(%s) unless on (%s) vector(1)", q.Expr, label[1]) // Keep only series that have the label.
			}
			test = fmt.Appendf(test, "  - {expr: %q, eval_time: 5m, exp_samples: [{labels: '{}', value: 1}]}\n", "group("+q.Expr+")")
		}
	}
	path := filepath.Join(l.Dir, "dashboard_test.yml")
	if err := os.WriteFile(path, test, 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "test", "rules", path)
}
