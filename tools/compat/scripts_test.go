package compat

import (
	"fmt"
	"strings"
	"testing"
)

// checkLogs requires next to judge a broker's export as old does. Every sixth record is a login instead of a message.
func checkLogs(t *testing.T, old, next *build) []string {
	var records strings.Builder
	for i := range 200 {
		fields := fmt.Sprintf(`"event":"message.publish","topic":"plant/%d/power","payload":"%d W"`, i%5, i*37%900)
		if i%6 == 5 {
			fields = `"event":"client.connected"`
		}
		fmt.Fprintf(&records, `{"timestamp":%d,"clientid":"meter-%d",%s}`+"\n", 1767225600+i, i%5, fields)
	}
	log := writeFile(t, t.TempDir(), "export.jsonl", records.String())
	observe := func(b *build) set {
		out, err := b.sheaf("replay", "--json", log)
		must(t, err)
		facts := set{}
		if strings.Contains(out, `"verdict":`) {
			facts["the verdict"] = true
		}
		if _, err := b.sheaf("replay", "--check", log); err == nil {
			facts["replay --check"] = true
		}
		return facts
	}
	return observe(old).missingFrom(observe(next))
}

// checkInit requires next to create the files that old creates for a host's only gateway, whose file is not the service's.
func checkInit(t *testing.T, old, next *build) []string {
	onFreshHost := func(script string, args ...string) (string, error) {
		const mounts = `for dir in /etc /run /var/lib; do mount -t tmpfs -o mode=755 none $dir; done; `
		return run(t.Context(), "", "unshare", append([]string{"--map-root-user", "--mount", "--net", "sh", "-ec", mounts + script}, args...)...)
	}
	if _, err := onFreshHost("true"); err != nil {
		t.Skipf("needs user namespaces: %v", err)
	}
	observe := func(b *build) set {
		out, err := onFreshHost(`"$0" init -c /etc/sheaf/hub.toml --endpoint 192.0.2.2 >&2; ls -d /etc/sheaf/*`, b.program)
		must(t, err)
		files := set{}
		for path := range strings.FieldsSeq(out) {
			files[path] = true
		}
		return files
	}
	return observe(old).missingFrom(observe(next))
}

// checkRootless requires an ordinary user's gateway to start without the key control, and to carry traffic.
// The other build's commands must find that gateway.
func checkRootless(t *testing.T, old, next *build) []string {
	var breaks report
	for _, h := range handovers(old.withoutRoot(t), next.withoutRoot(t)) {
		p := newPair(t, old, next, "plain")
		p.edit(t, "hub", `control = "hub.sock"`, "")
		h.writer.own(t, p.dir)
		hub := p.startAt(t, h.writer, "hub", p.path("hub.toml.sock"))
		site, err := p.connect(t, h.reader)
		breaks.add(h.name+": traffic", err)
		_, err = h.reader.sheaf("reload", "-c", p.path("hub.toml"))
		breaks.add(h.name+": a command", err)
		site.stop()
		hub.stop()
	}
	return breaks
}
