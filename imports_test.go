package sheaf

import (
	"bytes"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// layers lists the packages of this module that each package may import. A name that ends in a
// slash stands for all packages below it, but every internal package needs a row of its own.
// The word "std" also forbids third-party modules.
var layers = map[string]string{
	"sheaf":     "",
	"packaging": "",
	"examples/": "parsers parsers/ip",
	"e2e":       "",
	"e2e/bench": "",
	"e2e/tls":   "",
	"e2e/vm":    "",
	"e2e/guest": "internal/testbed/mqttclient e2e/order",
	"e2e/order": "std",

	"internal/connmem":    "std",
	"internal/durable":    "std",
	"internal/linksize":   "std",
	"internal/quantity":   "std",
	"internal/rawcall":    "std",
	"internal/timerwheel": "std",
	"internal/recordtype": "std",
	"internal/usertext":   "std",

	"internal/prefixtable": "",

	"internal/binding":  "parsers parsers/builtin",
	"internal/estimate": "engine/thin internal/split/stream parsers/ip tunnel",
	"internal/lanecore": "internal/recordtype engine/aggregate engine/thin engine/wire parsers/ip tunnel",

	"internal/testbed/netem":      "std",
	"internal/testbed/mqttclient": "",
	"internal/testbed/results":    "std",
	"internal/testbed/sites":      "std",
	"internal/testbed/pubsub":     "internal/testbed/mqttclient",

	"internal/testbed/lab":            "engine engine/logs/logtest engine/status internal/testbed/mqttclient internal/testbed/netem internal/testbed/pubsub internal/testbed/results netstack/certtest parsers/ip pcap/pcaptest tools/checker/check",
	"internal/testbed/lab/deployment": "internal/testbed/lab internal/testbed/lab/userhost internal/testbed/sites netstack/certtest",
	"internal/testbed/lab/userhost":   "engine internal/testbed/lab internal/testbed/mqttclient",

	"tools/":           "internal/setkeys internal/testbed/ tools/ engine engine/ netstack netstack/ tunnel parsers parsers/ pcap",
	"tools/mkcapture":  "tools/mkcapture/",
	"tools/mkcapture/": "internal/testbed/ pcap",

	"tools/replay":                     "tools/replay/internal/splitmodel internal/estimate internal/lanecore internal/split/hold engine/ tunnel parsers parsers/ pcap",
	"tools/replay/internal/splitmodel": "internal/lanecore internal/split/ engine/aggregate engine/thin parsers parsers/mqtt",

	"tools/replay/msglog/internal/logformat": "",

	"tools/sheaf/internal/brokercheck": "engine engine/credentials",

	"tools/sheaf/internal/doctor":    "tools/sheaf/internal/brokercheck internal/siteidentity tools/sheaf/internal/identitycmd internal/binding engine/config internal/configedit tools/sheaf/internal/hostsetup tools/sheaf/internal/cli tools/sheaf/internal/display tools/sheaf/internal/privilege tools/sheaf/internal/view engine engine/status engine/keylog netstack netstack/system tunnel engine/credentials internal/setkeys",
	"tools/sheaf/internal/forecast":  "tools/replay tools/replay/msglog tunnel",
	"tools/sheaf/internal/replaycmd": "internal/setkeys tools/sheaf/internal/forecast internal/split/hold tools/sheaf/internal/cli tools/sheaf/internal/display tools/sheaf/internal/view tools/replay tools/replay/msglog engine engine/ parsers parsers/builtin pcap tunnel",
	"tools/sheaf/internal/view":      "tools/sheaf/internal/display tools/replay engine engine/ netstack tunnel",
	"tools/sheaf/internal/privilege": "engine netstack/system netstack/vsock",
	"tools/sheaf/internal/cli":       "tools/sheaf/internal/display engine engine/logs",
	"tools/sheaf/internal/clitest":   "tools/sheaf/internal/cli engine engine/logs/logtest netstack/ pcap/pcaptest tunnel",
	"tools/sheaf/internal/enrolcmd":  "tools/sheaf/internal/brokercheck internal/siteidentity tools/sheaf/internal/identitycmd internal/binding tools/sheaf/internal/cli tools/sheaf/internal/display tools/sheaf/internal/doctor tools/sheaf/internal/hostsetup engine engine/config tunnel internal/setkeys",
	"tools/sheaf/internal/peercmd":   "tools/sheaf/internal/hostsetup internal/setkeys engine/config tools/sheaf/internal/cli tools/sheaf/internal/display tools/sheaf/internal/view engine engine/status",
	"tools/sheaf/internal/rotatecmd": "tools/sheaf/internal/cli tools/sheaf/internal/display tools/sheaf/internal/hostsetup internal/configedit internal/setkeys engine engine/config engine/status tunnel",
	"tools/sheaf/internal/setcmd":    "tools/sheaf/internal/cli tools/sheaf/internal/display internal/setkeys engine engine/status tools/sheaf/internal/hostsetup engine/config",
	"tools/sheaf/internal/hostsetup": "tools/sheaf/internal/display",
	"tools/sheaf/internal/display":   "",

	"tools/sheaf/internal/identitycmd": "internal/siteidentity tools/sheaf/internal/cli tools/sheaf/internal/display engine",

	"engine":                     "internal/siteidentity internal/binding internal/lanecore internal/setkeys internal/configedit internal/split/hold internal/split/stream parsers engine/ netstack netstack/system parsers/ip tunnel",
	"engine/internal/roster":     "engine/config internal/configedit engine/internal/hubs engine/internal/peerdir engine/internal/peers engine/internal/routes tunnel",
	"engine/internal/settings":   "parsers internal/binding engine/config engine/status engine/wire tunnel",
	"engine/internal/hubs":       "engine/config engine/internal/peers engine/internal/routes engine/status tunnel",
	"engine/internal/trial":      "engine/config engine/internal/peers engine/internal/probe engine/internal/routes engine/status engine/internal/userspace netstack/system",
	"engine/internal/probe":      "engine/config netstack/system",
	"engine/internal/routes":     "engine/config engine/internal/peers engine/internal/refusal engine/status netstack",
	"engine/internal/refusal":    "engine/config engine/internal/enrol engine/status",
	"engine/internal/peers":      "engine/internal/verdict internal/estimate engine/bill engine/internal/billing engine/internal/settings engine/internal/split engine/config engine/internal/lane engine/internal/lanestatus engine/internal/limit engine/internal/monitor engine/internal/prefixmap engine/status engine/aggregate parsers/ip tunnel tunnel/registry engine/internal/advice engine/internal/conntrack internal/setkeys netstack",
	"engine/internal/underlay":   "netstack parsers/ip tunnel",
	"engine/internal/admin":      "engine/config engine/internal/sockowner engine/status engine/aggregate/seal engine/page netstack netstack/link netstack/system tunnel",
	"engine/internal/vm":         "engine/config engine/status netstack netstack/ parsers/ip",
	"engine/internal/userspace":  "engine/config engine/internal/probe netstack netstack/vsock",
	"engine/internal/tlsterm":    "engine/internal/probe internal/siteidentity engine/config engine/status engine/credentials netstack netstack/system parsers/ip",
	"engine/internal/tlskeys":    "engine/config engine/status engine/aggregate/seal engine/keylog parsers",
	"engine/internal/peerdir":    "engine/config internal/configedit netstack/system",
	"internal/configedit":        "engine/config engine/status netstack/system tunnel",
	"engine/config":              "internal/binding internal/split/hold internal/split/keepalive engine/internal/limit engine/internal/prefixmap engine/aggregate engine/bill engine/credentials engine/page engine/wire netstack netstack/system netstack/vsock parsers parsers/builtin tunnel",
	"engine/internal/lane":       "internal/estimate internal/lanecore internal/recordtype engine/internal/lanestatus engine/internal/settings engine/internal/advice engine/internal/topics engine/aggregate/codec engine/internal/split engine/internal/fairqueue engine/internal/limit engine/status engine/aggregate engine/aggregate/seal engine/thin engine/wire netstack netstack/system parsers parsers/ip tunnel",
	"engine/internal/lanestatus": "internal/lanecore engine/internal/topics engine/aggregate engine/aggregate/seal engine/status engine/thin parsers tunnel",
	"engine/internal/advice":     "internal/estimate engine/thin engine/status internal/split/ parsers parsers/ip tunnel",
	"engine/internal/topics":     "engine/internal/monitor engine/aggregate engine/aggregate/codec engine/aggregate/seal parsers parsers/ip",
	"engine/internal/conntrack":  "engine/internal/probe parsers parsers/ip",
	"internal/setkeys":           "internal/binding internal/configedit engine/aggregate engine/bill engine/config engine/status tunnel parsers",
	"engine/internal/limit":      "engine/status engine/aggregate engine/wire tunnel",
	"engine/internal/monitor":    "engine/internal/layer4 engine/internal/probe engine/status parsers/ip tunnel",
	"engine/internal/verdict":    "engine/internal/probe engine/internal/conntrack engine/internal/monitor engine/internal/split engine/status tunnel",
	"engine/internal/sitecert":   "",
	"engine/internal/enrol":      "engine/internal/sitecert internal/siteidentity internal/statedir internal/binding internal/setkeys engine/config internal/configedit engine/internal/settings netstack netstack/system tunnel",
	"engine/internal/billing":    "engine/status engine/bill engine/internal/calendar engine/internal/monthfile",
	"engine/internal/calendar":   "std",
	"engine/internal/monthfile":  "std engine/internal/calendar",
	"engine/status":              "engine/bill netstack netstack/firsthop netstack/link netstack/vsock tunnel",
	"engine/control":             "engine/config engine/internal/sockowner engine/status",
	"engine/internal/sockowner":  "netstack/system",
	"engine/internal/fairshare":  "std",
	"engine/internal/fairqueue":  "parsers/ip",
	"engine/internal/prefixmap":  "parsers/ip",
	"engine/internal/layer4":     "parsers/ip",
	"engine/internal/packettest": "parsers/ip",
	"engine/internal/flash":      "std",
	"engine/internal/tabledir":   "std",

	"engine/bill":          "std engine/internal/calendar engine/internal/monthfile",
	"engine/credentials":   "std engine/internal/fairshare",
	"engine/keylog":        "engine/aggregate/seal parsers engine/internal/fairshare",
	"engine/logs":          "",
	"engine/logs/logtest":  "std",
	"engine/page":          "std engine/page/uplot",
	"engine/page/uplot":    "std",
	"engine/thin":          "engine/wire internal/recordtype",
	"engine/version":       "std",
	"engine/wire":          "std internal/recordtype",
	"engine/wire/wiretest": "std",

	"engine/aggregate":                   "engine/aggregate/ engine/wire parsers parsers/ip parsers/tls",
	"engine/aggregate/codec":             "engine/aggregate/internal/ engine/aggregate/model engine/wire parsers parsers/ip",
	"engine/aggregate/codec/codectest":   "engine/wire parsers pcap pcap/pcaptest",
	"engine/aggregate/forge":             "engine/aggregate/ engine/wire parsers",
	"engine/aggregate/internal/mix":      "engine/aggregate/model",
	"engine/aggregate/internal/dedup":    "engine/aggregate/model",
	"engine/aggregate/internal/schedule": "parsers",
	"engine/aggregate/model":             "std",
	"engine/aggregate/seal":              "parsers parsers/ip parsers/tls",
	"engine/aggregate/seal/sealtest":     "engine/aggregate/seal netstack/certtest parsers parsers/ip",

	"tunnel":                     "tunnel/internal/ tunnel/registry netstack/system",
	"tunnel/registry":            "",
	"tunnel/internal/addrbook":   "",
	"tunnel/internal/admission":  "tunnel/internal/identity",
	"tunnel/internal/datagram":   "tunnel/internal/socket",
	"tunnel/internal/congestion": "std",
	"tunnel/internal/identity":   "",
	"tunnel/internal/liveness":   "tunnel/internal/congestion",
	"tunnel/internal/quicmon":    "tunnel/internal/congestion tunnel/internal/socket",
	"tunnel/internal/transfer":   "tunnel/internal/datagram tunnel/internal/congestion tunnel/internal/socket",
	"tunnel/internal/socket":     "netstack/system",
	"tunnel/wire":                "engine/wire engine/aggregate/model", // It has only deprecated aliases.

	"netstack":                     "netstack/internal/ netstack/system parsers/ip",
	"netstack/internal/budget":     "std",
	"netstack/internal/relay":      "netstack/internal/budget",
	"netstack/internal/stack":      "netstack/internal/budget netstack/internal/packet netstack/internal/relay netstack/system parsers/ip",
	"netstack/internal/tlsproxy":   "netstack/internal/budget netstack/internal/relay netstack/system",
	"netstack/internal/nettest":    "parsers/ip",
	"netstack/internal/packet":     "parsers/ip",
	"netstack/internal/tun":        "netstack/internal/packet parsers/ip",
	"netstack/boundedfile":         "std",
	"netstack/certtest":            "std",
	"netstack/firsthop":            "netstack netstack/internal/packet netstack/link netstack/system parsers/ip",
	"netstack/governor":            "",
	"netstack/link":                "netstack/system",
	"netstack/link/linktest":       "netstack/link",
	"netstack/porttest":            "std",
	"netstack/system":              "",
	"netstack/vhostuser":           "netstack/link netstack/virtio",
	"netstack/vhostuser/vhosttest": "netstack/link netstack/virtio netstack/virtio/virtiotest",
	"netstack/virtio":              "",
	"netstack/virtio/virtiotest":   "netstack/virtio",
	"netstack/vsock":               "netstack/link netstack/vhostuser netstack/virtio",

	"engine/internal/split":    "engine/internal/monitor internal/estimate engine/internal/layer4 engine/internal/prefixmap engine/status engine/wire internal/split/ netstack parsers/ip tunnel engine/internal/probe netstack/system",
	"internal/split/hold":      "internal/split/keepalive internal/split/stream parsers parsers/ip",
	"internal/split/keepalive": "parsers/mqtt",
	"internal/split/conncore":  "internal/estimate internal/split/ tunnel",
	"internal/split/connorder": "internal/split/keepalive internal/split/stream",
	"internal/split/servers":   "internal/split/stream",
	"internal/split/stream":    "",

	"internal/siteidentity/identitytest": "internal/siteidentity netstack/certtest",

	"internal/secretfile":          "std netstack/system",
	"internal/durable/durabletest": "std",
	"internal/statedir":            "std netstack/system",
	"internal/siteidentity":        "std internal/statedir engine/config engine/status tunnel",
	"internal/dial":                "std",
	"internal/natsinfo":            "std",

	"parsers":            "parsers/ip",
	"parsers/":           "parsers parsers/ip",
	"parsers/builtin":    "parsers parsers/",
	"parsers/ip":         "std",
	"parsers/parsertest": "parsers pcap pcap/pcaptest",
	"pcap":               "",
	"pcap/pcaptest":      "pcap",
}

const (
	// anyLayer lists the leaf packages that need not be named in layers.
	anyLayer = "engine/internal/flash engine/internal/tabledir internal/connmem internal/dial internal/prefixtable internal/natsinfo internal/durable internal/linksize internal/quantity internal/rawcall internal/timerwheel internal/usertext netstack/boundedfile internal/secretfile"
	// core lists the deterministic packages, and impure what they must not import.
	core   = "internal/estimate internal/lanecore internal/split/ parsers parsers/ engine/wire engine/thin engine/aggregate engine/aggregate/ tunnel/internal/congestion tunnel/internal/liveness"
	impure = "net os log log/slog sync runtime context io/fs os/signal syscall sheaf/netstack/boundedfile"
)

// isTestHelper reports whether a package of this module exists only for tests.
func isTestHelper(pkg string) bool {
	return strings.HasSuffix(pkg, "test") && pkg != "tools/gotest" || matches(pkg, "engine/aggregate/forge internal/testbed/lab internal/testbed/lab/")
}

func goList(t *testing.T, args ...string) []string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command("go", append([]string{"list"}, args...)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list %v: %v\n%s", args, err, stderr.String())
	}
	return strings.Fields(string(out))
}

// listedGraph caches the result of importGraph.
var listedGraph map[string][]string

// importGraph returns the import paths of each package, by its directory in this module.
func importGraph(t *testing.T) map[string][]string {
	t.Helper()
	if listedGraph != nil {
		return listedGraph
	}
	graph := map[string][]string{}
	for _, line := range goList(t, "-f", "{{.ImportPath}}{{range .Imports}},{{.}}{{end}}", "./...") {
		paths := strings.Split(line, ",")
		graph[strings.TrimPrefix(paths[0], "sheaf/")] = paths[1:]
	}
	listedGraph = graph
	return graph
}

// matches reports whether path matches one of the space-separated patterns.
func matches(path, patterns string) bool {
	return slices.ContainsFunc(strings.Fields(patterns), func(p string) bool {
		return path == p || strings.HasSuffix(p, "/") && strings.HasPrefix(path, p)
	})
}

func TestImportsPointDown(t *testing.T) {
	for pkg, imports := range importGraph(t) {
		var row string
		for pattern := range layers {
			if matches(pkg, pattern) && len(pattern) > len(row) {
				row = pattern
			}
		}
		if row == "" || row != pkg && strings.Contains(pkg, "/internal/") {
			t.Errorf("%s needs a row in layers", pkg)
			continue
		}
		for _, path := range imports {
			host, _, _ := strings.Cut(path, "/")
			switch dep, own := strings.CutPrefix(path, "sheaf/"); {
			case own && !matches(dep, layers[row]) && !matches(dep, anyLayer):
				t.Errorf("%s imports %s, which is not below it", pkg, dep)
			case strings.Contains(host, ".") && matches("std", layers[row]):
				t.Errorf("%s imports %s, which is outside the standard library", pkg, path)
			}
		}
	}
}

func TestNothingImportsTestHelpers(t *testing.T) {
	for pkg, imports := range importGraph(t) {
		if isTestHelper(pkg) || pkg == "tools/bench" { // The benchmarks use the tests' simulated guest.
			continue
		}
		for _, path := range imports {
			if dep, own := strings.CutPrefix(path, "sheaf/"); own && isTestHelper(dep) {
				t.Errorf("%s imports %s", pkg, dep)
			}
		}
	}
}

func TestCoreIsPure(t *testing.T) {
	for pkg, imports := range importGraph(t) {
		for _, path := range imports {
			if matches(pkg, core) && !isTestHelper(pkg) && matches(path, impure) {
				t.Errorf("%s imports %s", pkg, path)
			}
		}
	}
}

// The relay must also work where there is no userspace TCP/IP stack, as in the slim build.
func TestRelayHasNoStack(t *testing.T) {
	for _, dep := range goList(t, "-deps", "./netstack/internal/relay", "./netstack/internal/tlsproxy") {
		if matches(dep, "gvisor.dev/") {
			t.Errorf("the relay imports %s", dep)
		}
	}
}

// A gateway sees all traffic, so it must not link the brokers and clients of the demo and the tests.
func TestGatewayHasNoBroker(t *testing.T) {
	pubsub := []string{
		"sheaf/internal/testbed/", "github.com/mochi-mqtt/", "github.com/eclipse/", "github.com/nats-io/", "github.com/redis/",
		"github.com/alicebob/", "github.com/rabbitmq/", "github.com/go-stomp/", "github.com/gorilla/",
	}
	for _, dep := range goList(t, "-deps", "./tools/sheaf", "./tools/passt") {
		if matches(dep, strings.Join(pubsub, " ")) {
			t.Errorf("%s is linked into the gateway", dep)
		}
	}
}

// The compiler would instantiate bart again in every package above one that imports it.
func TestOnlyOnePackageImportsBart(t *testing.T) {
	for pkg, imports := range importGraph(t) {
		if pkg != "internal/prefixtable" && slices.Contains(imports, "github.com/gaissmai/bart") {
			t.Errorf("%s imports bart instead of internal/prefixtable", pkg)
		}
	}
}
