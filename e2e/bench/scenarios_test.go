//go:build linux

package bench

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
)

// testScenarios lists the tests of other packages whose samples make bench-live reports.
var testScenarios = map[string]lab.Scenario{
	"fan-out":                    {Dir: "e2e", Test: "TestFanOut"},
	"delay":                      {Dir: "e2e", Test: "TestDelay"},
	"narrow-link":                {Dir: "e2e", Test: "TestLowBandwidthLink"},
	"sites":                      {Dir: "e2e", Test: "TestSites"},
	"loss":                       {Dir: "e2e", Test: "TestLoss"},
	"nats":                       {Dir: "e2e", Test: "TestNATS"},
	"redis":                      {Dir: "e2e", Test: "TestRedis"},
	"rabbitmq":                   {Dir: "e2e", Test: "TestRabbitMQ"},
	"websocket":                  {Dir: "e2e", Test: "TestWebSocket"},
	"bulk":                       {Dir: "e2e", Test: "TestBulk"},
	"bulk-narrow":                {Dir: "e2e", Test: "TestBulkOnLowBandwidthLink"},
	"bulk-long":                  {Dir: "e2e", Test: "TestBulkOnHighLatencyLink"},
	"outage":                     {Dir: "e2e", Test: "TestBlackout"},
	"link-returns":               {Dir: "e2e", Test: "TestLinkReturns"},
	"restart":                    {Dir: "e2e", Test: "TestRestart"},
	"restart-idle":               {Dir: "e2e", Test: "TestCleanRestart"},
	"udp-blocked":                {Dir: "e2e", Test: "TestUDPBlocked"},
	"path-mtu":                   {Dir: "e2e", Test: "TestPathMTUFalls"},
	"reconnect-storm":            {Dir: "e2e", Test: "TestReconnectStorm"},
	"hostile-peer":               {Dir: "e2e", Test: "TestHostilePeer"},
	"hostile-host":               {Dir: "e2e", Test: "TestHostileHost"},
	"unauthenticated":            {Dir: "e2e", Test: "TestHandshakeFloods"},
	"page":                       {Dir: "e2e", Test: "TestPageInBrowser"},
	"hubs":                       {Dir: "e2e", Test: "TestHubs"},
	"tls":                        {Dir: "e2e/tls", Test: "TestTLS"},
	"tls-restart":                {Dir: "e2e/tls", Test: "TestTLSRestart"},
	"tls-resumption":             {Dir: "e2e/tls", Test: "TestTLSResumption"},
	"tls-nats":                   {Dir: "e2e/tls", Test: "TestTLSNATS"},
	"tls-redis":                  {Dir: "e2e/tls", Test: "TestTLSRedis"},
	"tls-rabbitmq":               {Dir: "e2e/tls", Test: "TestTLSRabbitMQ"},
	"tls-termination":            {Dir: "e2e/tls", Test: "TestTLSTerminationCost"},
	"tls-termination-resumption": {Dir: "e2e/tls", Test: "TestTLSTerminationResumption"},
	"guests":                     {Dir: "e2e/vm", Test: "TestGuests"},
	"guest-rate":                 {Dir: "e2e/vm", Test: "TestGuestPacketRate"},
}

// scenarios returns all scenarios by name. They can be run until t ends.
func scenarios(t *testing.T) map[string]func(*testing.T) {
	all := map[string]func(*testing.T){
		"ping":         benchPingsAndConnects,
		"feeds":        benchFeeds,
		"rootless":     benchRootless,
		"windows":      benchWindows,
		hubCPUScenario: benchHubCPU,
	}
	binDir := t.TempDir()
	for name, s := range testScenarios {
		all[name] = func(t *testing.T) { s.Run(t, binDir) }
	}
	return all
}

// The compiler cannot notice that a scenario's test was renamed or moved.
func TestScenariosExist(t *testing.T) {
	for _, s := range testScenarios {
		declaresTest := func(path string) bool {
			source, err := os.ReadFile(path)
			return err == nil && strings.Contains(string(source), "\nfunc "+s.Test+"(")
		}
		files, _ := filepath.Glob(lab.RepositoryPath(s.Dir + "/*_test.go")) // The pattern is valid.
		if !slices.ContainsFunc(files, declaresTest) {
			t.Errorf("%s has no %s", s.Dir, s.Test)
		}
	}
}
