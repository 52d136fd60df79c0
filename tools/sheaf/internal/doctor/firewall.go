package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"sheaf/engine"
)

// The firewall checks parse the output of nft and iptables-save, which covers nftables and both
// iptables backends. In forward chains they only look for rules that mention the tunnel.

// commandTimeout limits how long a firewall command may run.
const commandTimeout = 30 * time.Second

// commandOutput runs a system administration command and returns its standard output.
func commandOutput(ctx context.Context, command string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	args := strings.Fields(command)
	for _, dir := range []string{"", "/usr/sbin/", "/sbin/"} {
		if program, err := exec.LookPath(dir + args[0]); err == nil {
			out, err := exec.CommandContext(ctx, program, args[1:]...).Output()
			return string(out), err
		}
	}
	return "", exec.ErrNotFound
}

// A chain is a list of a firewall's rules.
type chain struct {
	table, name string   // table is in command syntax: "inet filter" or "iptables -t filter".
	forward     bool     // forward is true if the chain is attached to the forward hook.
	input       bool     // input is true if the chain is attached to the input hook.
	natHook     string   // natHook is "prerouting" or "output" if the chain is attached to that hook.
	drops       bool     // drops is true if the default policy is to drop.
	lines       []string // lines holds the text of each rule.
}

func (c *chain) setNATHook(hook string) {
	if hook == "prerouting" || hook == "output" {
		c.natHook = hook
	}
}

// hookIn returns the natHook of the chain, or of the first chain that leads to it.
func (c *chain) hookIn(all []*chain) string {
	if c.natHook != "" {
		return c.natHook
	}
	others := slices.DeleteFunc(slices.Clone(all), func(o *chain) bool { return o == c })
	for _, o := range others {
		if o.table == c.table && slices.ContainsFunc(o.lines, func(line string) bool { return slices.Contains(parseRule(line), c.name) }) {
			return o.hookIn(others)
		}
	}
	return ""
}

func (c *chain) isIPv6() bool { return strings.HasPrefix(c.table, "ip6") }

func (c *chain) isDualStack() bool { return strings.HasPrefix(c.table, "inet ") }

// A rule holds the words of a firewall rule, without counters, comments and punctuation.
type rule []string

// ruleNoise matches the parts of a rule that do not affect a packet.
var ruleNoise = regexp.MustCompile(`(-m comment --)?comment ("[^"]*"|\S+)|counter( packets \d+ bytes \d+)?|log( prefix "[^"]*")?\s|-j |[";]`)

func parseRule(line string) rule {
	return strings.FieldsFunc(ruleNoise.ReplaceAllString(line, " "), func(c rune) bool { return strings.ContainsRune(" \t\r\n,{}", c) })
}

// has reports whether the rule contains any of the words, ignoring case.
func (r rule) has(words ...string) bool {
	return slices.ContainsFunc(r, func(w string) bool { return slices.Contains(words, strings.ToLower(w)) })
}

// valueOf returns the word after the first of the keywords, or "" if there is none or it is negated.
func (r rule) valueOf(keywords ...string) string {
	i := slices.IndexFunc(r, func(w string) bool { return slices.Contains(keywords, w) })
	if i < 0 || i+1 == len(r) || r[i+1] == "!=" || i > 0 && r[i-1] == "!" {
		return ""
	}
	return r[i+1]
}

// parseNft returns the chains in the output of nft list ruleset.
func parseNft(text string) (all []*chain) {
	var table string
	var c *chain
	for line := range strings.Lines(text) {
		switch r, f := parseRule(line), strings.Fields(line); {
		case len(f) == 1 && f[0] == "}":
			c = nil
		case len(f) > 2 && f[0] == "table":
			table = f[1] + " " + f[2]
		case len(f) > 1 && f[0] == "chain":
			c = &chain{table: table, name: f[1]}
			all = append(all, c)
		case c == nil || len(r) == 0:
		case r[0] == "type":
			c.forward, c.input, c.drops = r.has("forward"), r.has("input"), r.has("drop")
			c.setNATHook(r.valueOf("hook"))
		default:
			c.lines = append(c.lines, line)
		}
	}
	return all
}

// parseIptables returns the chains in the output of iptables-save or ip6tables-save.
func parseIptables(program, text string) (all []*chain) {
	var table string
	named := map[string]*chain{}
	for line := range strings.Lines(text) {
		switch r := parseRule(line); {
		case len(r) == 1 && line[0] == '*':
			table = program + " -t " + r[0][1:]
		case len(r) > 1 && line[0] == ':':
			c := &chain{table: table, name: r[0][1:], forward: r[0] == ":FORWARD", input: r[0] == ":INPUT", drops: r[1] == "DROP"}
			c.setNATHook(strings.ToLower(c.name))
			all, named[c.name] = append(all, c), c
		case len(r) > 2 && strings.HasPrefix(line, "-A ") && len(strings.Fields(line)) > 2 && named[r[1]] != nil:
			named[r[1]].lines = append(named[r[1]].lines, strings.Join(strings.Fields(line)[2:], " "))
		}
	}
	return all
}

// A chainWalk records how a forward chain and its jump targets treat tunnel traffic.
type chainWalk struct {
	device string
	peers  []engine.Peer
	unread []*chain

	in, out bool // A rule matches packets from the tunnel (in) or to it (out).
	replies bool // A rule accepts established connections.
	others  bool // A rule accepts other traffic, which may include the tunnel's.
}

// read walks a chain and returns its first unconditional verdict, or nil if there is none.
func (p *chainWalk) read(c *chain) rule {
	for _, line := range c.lines {
		r := parseRule(line)
		if len(r) == 0 {
			continue
		}
		if r[:1].has("accept", "drop", "reject") {
			p.others = p.others || r.has("accept")
			return r
		}
		if r.has("established") && r.has("accept") && !r.has("new") {
			p.replies = true
			continue
		}
		p.others = p.others || r.has("accept")
		target := slices.IndexFunc(p.unread, func(o *chain) bool { return o.table == c.table && o.name == r[len(r)-1] })
		if target >= 0 || r.has("accept", "jump", "goto") {
			p.match(r)
		}
		if target >= 0 {
			next := p.unread[target]
			p.unread = slices.Delete(p.unread, target, target+1)
			if last := p.read(next); last != nil && len(r) <= 2 { // The jump is unconditional.
				return last
			}
		}
	}
	return nil
}

// match records the directions in which a rule matches the tunnel.
func (p *chainWalk) match(r rule) {
	var way *bool
	for i, word := range r {
		switch {
		case word == "!=" || i > 0 && r[i-1] == "!":
			way = nil
		case r[i:i+1].has("iif", "iifname", "saddr", "-i", "-s"):
			way = &p.in
		case r[i:i+1].has("oif", "oifname", "daddr", "-o", "-d"):
			way = &p.out
		case way != nil && p.names(word):
			*way = true
		}
	}
}

// names reports whether a word matches the TUN interface or a peer's subnet.
func (p *chainWalk) names(word string) bool {
	prefix, _ := netip.ParsePrefix(word) // An invalid prefix overlaps nothing.
	if a, err := netip.ParseAddr(word); err == nil {
		prefix = netip.PrefixFrom(a, a.BitLen())
	}
	device, _ := path.Match(strings.Replace(word, "+", "*", 1), p.device)
	return device || slices.ContainsFunc(p.peers, func(peer engine.Peer) bool {
		return slices.ContainsFunc(peer.Allowed, func(a engine.Prefix) bool { return a.Overlaps(prefix) })
	})
}

// A ruleset holds the host's firewall chains for some IP versions.
type ruleset struct {
	iptables, nft []*chain
	listed        bool  // listed is true if any program listed its rules.
	err           error // err is the failure of a program that is installed.
}

// readRuleset lists the chains that apply to the given IP versions.
func (h *host) readRuleset(ctx context.Context, v4, v6 bool) (s ruleset) {
	list := func(command string) string {
		text, err := h.output(ctx, command)
		if err != nil && !errors.Is(err, exec.ErrNotFound) {
			s.err = fmt.Errorf("%s: %w", command, err)
		}
		s.listed = s.listed || err == nil
		return text
	}
	viaNft := false // With the nf_tables backend, nft also lists the iptables chains.
	for i, program := range []string{"iptables", "ip6tables"} {
		if []bool{v4, v6}[i] {
			text := list(program + "-save")
			s.iptables, viaNft = append(s.iptables, parseIptables(program, text)...), viaNft || strings.Contains(text, "(nf_tables)")
		}
	}
	s.nft = slices.DeleteFunc(parseNft(list("nft list ruleset")), func(c *chain) bool {
		family, _, _ := strings.Cut(c.table, " ")
		return family != "inet" && (viaNft && (c.name == "FORWARD" || c.name == "INPUT") || !(family == "ip" && v4 || family == "ip6" && v6))
	})
	return s
}

// reportUnblocked reports that no chain in s is at fault, unless the rules could not be read.
func (d *doctor) reportUnblocked(s ruleset, hook, finding string) {
	switch {
	case s.err != nil:
		d.warn("firewall", "try sudo", "cannot read the %s chains: %v", hook, s.err)
	case s.listed:
		d.ok("firewall", "%s", finding)
	default:
		d.skip("firewall", "%s chains not checked: neither nft nor iptables-save is installed", hook)
	}
}

// saveRules ends the fixes that change the running firewall.
const saveRules = "; also add these rules to the saved firewall configuration"

// forEachLAN explains the forward rules. Without a prefix, they would let any network into the tunnel.
const forEachLAN = ", where LAN is each prefix on this side that uses the tunnel (for IPv6, nft needs ip6 instead of ip)"

// checkFirewall checks whether the host's firewall lets packets be forwarded to and from the tunnel.
func (d *doctor) checkFirewall(ctx context.Context) {
	v4, v6 := d.families()
	if !v4 && !v6 {
		return
	}
	before, s := d.failures+d.warnings, d.host.readRuleset(ctx, v4, v6)
	d.checkChains(s.iptables, "%[1]s -I %[2]s -i %[3]s -d LAN -j ACCEPT && %[1]s -I %[2]s -o %[3]s -s LAN -j ACCEPT")
	d.checkChains(s.nft, "nft insert rule %[1]s %[2]s iifname %[3]s ip daddr LAN accept && nft insert rule %[1]s %[2]s oifname %[3]s ip saddr LAN accept")
	if d.failures+d.warnings == before {
		d.reportUnblocked(s, "forward", "no forward chain appears to block the tunnel")
	}
}

// checkChains checks the forward chains. admit is the format of the commands that allow tunnel
// traffic. Its arguments are the table, the chain and the interface.
func (d *doctor) checkChains(all []*chain, admit string) {
	for _, c := range all {
		if !c.forward {
			continue
		}
		p := chainWalk{device: cmp.Or(d.runningInterface(), d.cfg.TUN.Name, "sheaf0"), peers: d.cfg.Peers, unread: slices.Clone(all)}
		drops := c.drops
		if last := p.read(c); last != nil {
			drops = !last.has("accept")
		}
		if !drops || p.in && p.out || p.replies && (p.in || p.out) {
			continue
		}
		say := d.fail
		if p.others {
			say = d.warn
		}
		say("firewall", fmt.Sprintf(admit, c.table, c.name, p.device)+forEachLAN+saveRules,
			"chain %s of %s drops forwarded packets by default and does not allow %s in both directions", c.name, c.table, p.device)
	}
}
