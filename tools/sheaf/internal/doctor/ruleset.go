package doctor

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// The firewall checks parse the output of nft and iptables-save, which covers nftables and both
// iptables backends.

// commandTimeout limits how long a firewall command may run.
const commandTimeout = 30 * time.Second

// commandOutput runs a system administration command and returns its standard output.
func commandOutput(ctx context.Context, command string) (string, error) {
	return runCommand(ctx, command, nil)
}

// runCommand is commandOutput with attributes for the process, which may be nil.
func runCommand(ctx context.Context, command string, attributes *syscall.SysProcAttr) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	args := strings.Fields(command)
	for _, dir := range []string{"", "/usr/sbin/", "/sbin/"} {
		if program, err := exec.LookPath(dir + args[0]); err == nil {
			cmd := exec.CommandContext(ctx, program, args[1:]...)
			cmd.SysProcAttr = attributes
			out, err := cmd.Output()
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

// isFirewalld reports whether firewalld owns the chain, so that nft cannot change it for long, or at all.
func (c *chain) isFirewalld() bool { return strings.HasSuffix(c.table, " firewalld") }

func (c *chain) isIPv6() bool { return strings.HasPrefix(c.table, "ip6") }

func (c *chain) isDualStack() bool { return strings.HasPrefix(c.table, "inet ") }

// A rule holds the words of a firewall rule, without counters, comments and punctuation.
type rule []string

var (
	// ruleWord matches a word, which may be quoted.
	ruleWord = regexp.MustCompile(`("(\\.|[^"\\])*"|[^\s;])+`)

	// inertWords maps the keywords that do not affect a packet to their number of arguments.
	inertWords = map[string]int{"-j": 0, "comment": 1, "--comment": 1, "--log-prefix": 1, "--nflog-prefix": 1, "counter": 0, "log": 0}
	// inertOptions lists the options that can follow such a keyword. Each has one argument.
	inertOptions = map[string][]string{
		"counter": {"packets", "bytes", "name"},
		"log":     {"prefix", "level", "group", "snaplen", "queue-threshold", "flags"},
	}
	// nameKeywords are followed by a name, which may be spelled like any keyword.
	nameKeywords = []string{"jump", "goto", "-A", "-j", "-g", "-m", "-i", "-o"}
)

// stripRule removes the quotes of a rule, and the parts that do not affect a packet.
func stripRule(line string) string {
	var kept []string
	words := ruleWord.FindAllString(line, -1)
	for i := 0; i < len(words); i++ {
		word := words[i]
		arguments, inert := inertWords[word]
		isName := i > 0 && slices.Contains(nameKeywords, words[i-1])
		if word == "-m" && i+1 < len(words) && words[i+1] == "comment" {
			arguments, inert = 1, true
		}
		if !inert || isName {
			kept = append(kept, strings.ReplaceAll(word, `"`, ""))
			continue
		}
		i += arguments
		for i+1 < len(words) && slices.Contains(inertOptions[word], words[i+1]) {
			i += 2
		}
	}
	return strings.Join(kept, " ")
}

func parseRule(line string) rule {
	return strings.FieldsFunc(stripRule(line), func(c rune) bool { return strings.ContainsRune(" \t\r\n,{}", c) })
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

// A ruleset holds the host's firewall chains for some IP versions.
type ruleset struct {
	iptables, nft []*chain
	listed        bool  // listed is true if any program listed its rules.
	err           error // err is the failure of a program that is installed.
	iptablesErr   error // iptablesErr is err without a failure of nft.
	// hasLegacy is true if the legacy backend of iptables is in use, and unreadLegacy if its rules are missing here.
	hasLegacy, unreadLegacy bool
}

// iptablesPrograms names the programs for IPv4 and for IPv6.
var iptablesPrograms = [...]string{"iptables", "ip6tables"}

// readRuleset lists the chains that apply to the given IP versions.
func (h *host) readRuleset(ctx context.Context, v4, v6 bool) (s ruleset) {
	list := func(command string) (text string, ok bool) {
		text, err := h.output(ctx, command)
		if err != nil && !errors.Is(err, exec.ErrNotFound) {
			s.err = fmt.Errorf("%s: %w", command, err)
		}
		s.listed = s.listed || err == nil
		return text, err == nil
	}
	viaNft := false // With the nf_tables backend, nft also lists the iptables chains.
	for i, program := range iptablesPrograms {
		if ![]bool{v4, v6}[i] {
			continue
		}
		text, ok := list(program + "-save")
		s.iptablesErr = s.err
		isNft := strings.Contains(text, "(nf_tables)")
		s.iptables, viaNft = append(s.iptables, parseIptables(program, text)...), viaNft || isNft
		if !h.hasLegacyFilter(program) {
			continue
		}
		if isNft || !strings.Contains(text, "*filter") { // The default program belongs to the other backend.
			text, ok = list(program + "-legacy-save")
			s.iptables = append(s.iptables, parseIptables(program+"-legacy", text)...)
		}
		s.hasLegacy, s.unreadLegacy = true, s.unreadLegacy || !ok
	}
	text, _ := list("nft list ruleset")
	s.nft = slices.DeleteFunc(parseNft(text), func(c *chain) bool {
		family, _, _ := strings.Cut(c.table, " ")
		return family != "inet" && (viaNft && (c.name == "FORWARD" || c.name == "INPUT") || !(family == "ip" && v4 || family == "ip6" && v6))
	})
	return s
}

// unread returns why forward chains that the kernel has are missing from a ruleset of both IP versions, or nil.
func (h *host) unread(s *ruleset) error {
	if s.unreadLegacy {
		return errors.New("the rules of the legacy iptables need root and iptables-save")
	}
	hooked, err := h.forwardHooks()
	hasNone := errors.Is(err, errors.ErrUnsupported) || err == nil && len(hooked) == 0
	switch {
	case s.iptablesErr != nil: // The program may be the legacy one, whose tables only root can see.
		return s.iptablesErr
	case hasNone:
		return nil
	case s.err != nil:
		return s.err
	}
	listed := slices.Concat(s.iptables, s.nft)
	for _, name := range hooked {
		i := slices.IndexFunc(listed, func(c *chain) bool { return c.forward && c.name == name })
		if i < 0 {
			return errors.New("nftables has forward chains, but nft is not installed")
		}
		listed = slices.Delete(listed, i, i+1)
	}
	if err != nil && !s.listed {
		return fmt.Errorf("asking the kernel for its chains: %w", err)
	}
	return nil
}
