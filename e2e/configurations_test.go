//go:build linux

package e2e

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pelletier/go-toml/v2"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/engine/config"
	"sheaf/internal/testbed/certtest"
)

// readOnlyCommands change nothing, and depend on the configuration or on its gateway. PEER stands for the peer's name.
var readOnlyCommands = []string{
	"up --check", "doctor --all --timeout 5s", "doctor --timeout 5s 10.2.0.10:1883", "bugreport",
	"status", "status --verbose", "status --json", "status PEER", "ping -c 1 PEER",
	"peer list", "peer list --bill", "peer list --bill --csv", "peer list --json", "route list", "route refused", "port list",
	"identity list", "invite --list", "set", "set --local", "set --site PEER", "bridge", "bridge --client-id depot 10.2.0.10",
}

// otherCommands always change something, or read no configuration.
var otherCommands = strings.Fields("init join reload drain rotate-key down keygen replay inspect demo version help completion")

// The samples name these two gateways by their fingerprints. The listener is at gw.example.net.
var (
	listenerInSample = regexp.MustCompile(`T1R4SAM-[^"]*|FINGERPRINT-OF-HUB-1`)
	diallerInSample  = regexp.MustCompile(`0RY2X3Y-[^"]*`)
)

// TestReadOnlyCommands runs each read-only command on each configuration that is shipped, documented or written by a
// command, before and after its gateway has connected. A command may refuse one, but must give its reason.
// The hosts have no route out of their lab.
func TestReadOnlyCommands(t *testing.T) {
	lab.Require(t)
	slim := lab.SlimSheaf(t) // A first build would take the CPUs from the parallel tests.
	lab.ParallelUnlimited(t)
	groups := documentedSamples(t)
	groups["shipped"] = shippedSamples(t)
	for group, samples := range groups {
		t.Run(group, func(t *testing.T) {
			lab.Parallel(t)
			for _, name := range slices.Sorted(maps.Keys(samples)) {
				t.Run(name, func(t *testing.T) { trySample(t, samples[name]) })
			}
		})
	}
	t.Run("written", func(t *testing.T) {
		lab.Parallel(t)
		t.Run("join", func(t *testing.T) { tryWritten(t, lab.Sheaf(t), "") })
		t.Run("join in the slim build", func(t *testing.T) { tryWritten(t, slim, "") })
		t.Run("join with forward", func(t *testing.T) { tryWritten(t, lab.Sheaf(t), " --forward :1883") })
	})
	t.Run("all commands are listed", func(t *testing.T) {
		site, _ := installedGateways(t)
		for name := range strings.FieldsSeq(site.Sh(`sheaf __complete '' 2>/dev/null | grep -v ^: | cut -f 1`)) {
			isReadOnly := slices.ContainsFunc(readOnlyCommands, func(line string) bool { return strings.Fields(line)[0] == name })
			if !isReadOnly && !slices.Contains(otherCommands, name) {
				t.Errorf("add %q to readOnlyCommands or to otherCommands", name)
			}
		}
	})
}

// repositoryFiles returns the texts of the files that match a pattern, by their names.
func repositoryFiles(t *testing.T, pattern string) map[string]string {
	paths, err := filepath.Glob(lab.RepositoryPath(pattern))
	if err != nil || len(paths) == 0 {
		t.Fatalf("nothing matches %s: %v", pattern, err)
	}
	texts := map[string]string{}
	for _, path := range paths {
		name := filepath.Base(path)
		texts[name] = lab.RepositoryFile(t, filepath.Join(filepath.Dir(pattern), name))
	}
	return texts
}

// shippedSamples returns the examples, with and without their optional keys, and the configurations for Kubernetes and OpenWrt.
func shippedSamples(t *testing.T) map[string]string {
	optionalKey, inManifest := regexp.MustCompile(`(?m)^#(\S)`), regexp.MustCompile(`(?s)sheaf\.toml: \|\n(.*?)\n---`)
	samples := map[string]string{"openwrt": openWrtSample(t)}
	for name, text := range repositoryFiles(t, "examples/*.toml") {
		samples[name] = text
		if complete := optionalKey.ReplaceAllString(text, "$1"); complete != text {
			samples[name+" with optional keys"] = complete
		}
	}
	for name, text := range repositoryFiles(t, "packaging/kubernetes/*.yaml") {
		if strings.Contains(text, "- init\n") { // These pods write their own configuration.
			continue
		}
		found := inManifest.FindStringSubmatch(text)
		if found == nil {
			t.Fatalf("%s has no configuration", name)
		}
		samples["kubernetes "+name] = found[1]
	}
	return samples
}

// openWrtSample returns the configuration that OpenWrt's service generates from its shipped options.
func openWrtSample(t *testing.T) string {
	const script = `install -D openwrt/sheaf/files/sheaf.init "$0/etc/init.d/sheaf"
		install -D openwrt/sheaf/files/sheaf.config "$0/etc/config/sheaf"
		sed -i "s/enabled '0'/enabled '1'/" "$0/etc/config/sheaf"
		sh testdata/rc.sh "$0" true refuse
		cat "$0/var/etc/sheaf.toml"`
	generate := exec.Command("sh", "-ec", script, t.TempDir())
	generate.Dir = lab.RepositoryPath("packaging")
	text, err := generate.CombinedOutput()
	if err != nil {
		t.Fatalf("generating OpenWrt's configuration: %v: %s", err, text)
	}
	return string(text)
}

// documentedSamples adds each TOML block of the manual, and each fragment in the folders of examples, to a small example
// with a TUN interface, and to one without, if it is valid there. It groups the results by that example.
func documentedSamples(t *testing.T) map[string]map[string]string {
	block := regexp.MustCompile("(?s)```toml\n(.*?)```")
	anyFingerprint := regexp.MustCompile(`(?m)^fingerprint = .*\n`)
	groups := map[string]map[string]string{"minimal-broker": {}, "minimal-clients": {}, "userspace-broker": {}, "userspace-clients": {}}
	add := func(name, fragment, example string) bool {
		merged := mergeTOML(t, lab.RepositoryFile(t, "examples/"+example+".toml"), fragment)
		cfg, err := config.Parse([]byte(merged))
		fits := err == nil && (cfg.Listen == "") != (cfg.Peers[0].Endpoint == "") && (cfg.Listen == "" || len(cfg.Forward) == 0)
		if fits {
			groups[example][name] = merged
		}
		return fits
	}
	pages := repositoryFiles(t, "docs/*.md")
	for _, folder := range []string{"reference/", "development/"} {
		for name, text := range repositoryFiles(t, "docs/"+folder+"*.md") {
			pages[folder+name] = text
		}
	}
	fragments := map[string]string{}
	for page, text := range pages {
		for i, found := range block.FindAllStringSubmatch(text, -1) {
			fragments[fmt.Sprint(page, " block ", i+1)] = found[1]
		}
	}
	for _, folder := range []string{"hubs/", "routing/", "tls/"} {
		for name, text := range repositoryFiles(t, "examples/"+folder+"*.toml") {
			fragments[folder+name] = text
		}
	}
	for name, text := range fragments {
		fragment := anyFingerprint.ReplaceAllString(text, "")
		withTUN := add(name, fragment, "minimal-broker") || add(name, fragment, "minimal-clients")
		without := add(name, fragment, "userspace-broker") || add(name, fragment, "userspace-clients")
		if !withTUN && !without {
			t.Errorf("%s fits no example:\n%s", name, text)
		}
	}
	return groups
}

// mergeTOML returns a document with the keys of a fragment. The first table of an array extends the document's first.
func mergeTOML(t *testing.T, document, fragment string) string {
	var tables [2]map[string]any
	for i, text := range []string{document, fragment} {
		if err := toml.Unmarshal([]byte(text), &tables[i]); err != nil {
			t.Fatal(err)
		}
	}
	firstTable := func(value any) (table map[string]any) {
		if array, _ := value.([]any); len(array) > 0 {
			value = array[0]
		}
		table, _ = value.(map[string]any)
		return table
	}
	for key, value := range tables[1] {
		if table := firstTable(tables[0][key]); table != nil {
			maps.Copy(table, firstTable(value))
		} else {
			tables[0][key] = value
		}
	}
	text, err := toml.Marshal(tables[0])
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(text), "'", `"`)
}

// newSampleHosts returns two hosts on which the samples' names lead to the listener, and whose resolver is absent.
func newSampleHosts(t *testing.T) (dialler, listener *userhost.Host) {
	dialler, listener = userhost.NewGateways(lab.New(t, 0))
	for _, h := range []*userhost.Host{dialler, listener} {
		h.Sh("install " + lab.Sheaf(t) + ` /usr/bin/sheaf && rm -f /etc/resolv.conf && echo nameserver 127.0.0.1 >/etc/resolv.conf &&
			echo 192.0.2.2 gw2.example.net hub-1.example.net mqtt.example.net broker.example.com >>/etc/hosts`)
	}
	listener.IP("addr add 10.2.0.10/32 dev lo")
	startListeners(listener, "listener 1883 0.0.0.0\nallow_anonymous true\n")
	return dialler, listener
}

// trySample gives a sample to one host, and a matching example to the other.
func trySample(t *testing.T, sample string) {
	cfg, err := config.Parse([]byte(sample))
	if err != nil {
		t.Fatal(err)
	}
	dialler, listener := newSampleHosts(t)
	own, counterpart := dialler, lab.RepositoryFile(t, "examples/broker.toml")
	if cfg.Listen != "" {
		own, counterpart = listener, lab.RepositoryFile(t, "examples/minimal-clients.toml")
	}
	texts := map[*userhost.Host]string{own: sample, own.Peer: counterpart}
	for h, text := range texts {
		key := regexp.MustCompile(`(?m)^\s*key = "(.*)"`).FindStringSubmatch(text)[1]
		h.Fingerprint = strings.TrimSpace(h.Sh("mkdir -p /etc/sheaf /run/sheaf /var/lib/sheaf && cd /etc/sheaf && sheaf keygen " + key + " 2>/dev/null"))
	}
	for h, text := range texts {
		text = diallerInSample.ReplaceAllString(listenerInSample.ReplaceAllString(text, listener.Fingerprint), dialler.Fingerprint)
		// The examples for userspace mode share one host, and the hosts of a lab share /tmp.
		installSample(h, strings.NewReplacer("127.0.0.1:4747", "192.0.2.2:4747", `"/tmp/`, `"/run/`).Replace(text))
	}
	peer := "plant"
	if len(cfg.Peers) > 0 {
		peer = cfg.Peers[0].Name
	} else {
		own.Sh("sheaf peer add plant --allowed 10.1.0.0/16 --fingerprint " + dialler.Fingerprint)
	}
	if own == dialler {
		listener.StartGateway("exec sheaf up")
	}
	wantAnswers(own, peer)
	own.StartGateway("exec sheaf up")
	if own == listener {
		dialler.StartGateway("exec sheaf up")
	}
	wantAnswers(own, peer)
}

// installSample writes a host's configuration, and the files and directories that it names.
func installSample(h *userhost.Host, text string) {
	t, dir := h.Lab.T, h.Lab.T.TempDir()
	ca := certtest.NewCA(t, "CA")
	certificate, key := certtest.Write(t, dir, "leaf", ca.Issue(t, certtest.Leaf{Hosts: []string{"mqtt.example.net", "broker.example.com"}}))
	write := func(name string, content []byte) string {
		certtest.WriteFile(t, filepath.Join(dir, name), content)
		return filepath.Join(dir, name)
	}
	authority := write("ca", certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
	files := map[string]string{
		"certificate": certificate, "private_key": key, "ca": authority, "client_ca": authority, "keylog": write("keylog", nil),
		"crl":             write("crl", certtest.PEM("X509 CRL", ca.Revoke(t, time.Now().Add(time.Hour)))),
		"http_token_file": write("token", []byte(strings.Repeat("token", 8))),
	}
	script := []string{"cd /etc/sheaf", "cp " + write("config", []byte(text)) + " sheaf.toml"}
	for _, found := range regexp.MustCompile(`(?m)^\s*(\w+) = "(.*?)"`).FindAllStringSubmatch(text, -1) {
		switch name, path := found[1], found[2]; {
		case files[name] != "":
			script = append(script, "install -D -m 600 "+files[name]+" "+path)
		case path == "/peers": // The host's root directory is not its own.
			script = append(script, `sed -i 's|"/peers"|"peers"|' sheaf.toml`, "mkdir peers")
		case name == "peers_dir", name == "directory", name == "identities":
			script = append(script, "mkdir -p -m 700 "+path)
		}
	}
	h.Sh(strings.Join(script, " && "))
}

// tryWritten checks the configurations that init and join write.
func tryWritten(t *testing.T, siteProgram, joinFlags string) {
	site, hub := newSampleHosts(t)
	site.Sh("install " + siteProgram + " /usr/bin/sheaf")
	hub.Sh("sheaf init --metered --broker --endpoint gw.example.net --yes")
	wantAnswers(hub, "plant")
	hub.StartGateway("exec sheaf up")
	site.Sh("sheaf join --yes " + regexp.MustCompile(`sheaf1_\w+`).FindString(hub.Sh("sheaf invite plant")) + joinFlags)
	wantAnswers(site, "hub")
	site.StartGateway("exec sheaf up")
	wantAnswers(site, "hub")
	wantAnswers(hub, "plant")
}

var (
	crash         = regexp.MustCompile(`panic|goroutine \d+|runtime error|fatal error|%!\w\(`)
	doctorSummary = regexp.MustCompile(`(?m)^(all checks passed|no problems found|no failures|\d+ failures? and)`)
	refusal       = regexp.MustCompile(`(?m)^sheaf: \S.*\n(?s:.*)exit [12]\n$`)
)

// wantAnswers runs the read-only commands. Each must succeed or give a reason, and doctor must come to a verdict.
func wantAnswers(h *userhost.Host, peer string) {
	t := h.Lab.T
	const checksums, separator = "find /etc/sheaf -type f -exec sha256sum {} + | sort", "=== next ==="
	script := []string{checksums}
	for _, line := range readOnlyCommands {
		script = append(script, "sheaf "+strings.Replace(line, "PEER", peer, 1)+" 2>&1; echo exit $?")
	}
	script = append(script, checksums)
	outputs := strings.Split(h.Sh(strings.Join(script, "; echo "+separator+"; ")), separator+"\n")
	if len(outputs) != len(script) {
		t.Fatalf("the commands have ended early: %q", outputs)
	}
	for i, line := range readOnlyCommands {
		out := outputs[1+i]
		isAnswered := strings.HasSuffix(out, "exit 0\n") || refusal.MatchString(out)
		switch command := strings.Fields(line)[0]; {
		case command == "doctor", command == "bugreport":
			isAnswered = doctorSummary.MatchString(out)
		case command == "up" && h.Gateway == nil:
			isAnswered = strings.HasSuffix(out, "exit 0\n")
		case (command == "status" || command == "ping") && h.Gateway != nil: // They exit with 1 after they have shown a fault.
			isAnswered = strings.Contains(out, peer) && !strings.HasSuffix(out, "exit 2\n")
		}
		if !isAnswered || crash.MatchString(out) || strings.Contains(out, "unknown flag") {
			t.Errorf("%s, with a running gateway: %v: sheaf %s:\n%s", h.Name, h.Gateway != nil, line, out)
		}
	}
	if before, after := outputs[0], outputs[len(outputs)-1]; after != before {
		t.Errorf("the files were:\n%s\nand are:\n%s", before, after)
	}
}
