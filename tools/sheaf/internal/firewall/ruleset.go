package firewall

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

// ErrNoProgram means that the rules are unknown because nothing can list them.
var ErrNoProgram = errors.New("neither nft nor iptables-save is installed")

// A Ruleset holds a host's chains, as far as they could be read.
type Ruleset struct {
	chains []*Chain
	// hasProgram is true if a program that lists rules is installed. The errors are the failures of such programs.
	hasProgram          bool
	nftErr, iptablesErr error
	hasNft              bool // hasNft is true if nft has listed its rules.
	// hasLegacy is true if the legacy backend of iptables is in use, and unreadLegacy if its rules are missing here.
	hasLegacy, unreadLegacy bool
	// hooked and hookedErr are the results of Host.HookedChains.
	hooked    map[Hook][]string
	hookedErr error
}

// iptablesPrograms names the programs for IPv4 and for IPv6.
var iptablesPrograms = [...]string{"iptables", "ip6tables"}

// Read lists the host's rules. [Ruleset.Unread] says whether any are missing.
func (h *Host) Read(ctx context.Context) *Ruleset {
	s := new(Ruleset)
	list := func(command string, failure *error) (text string, ok bool) {
		text, err := h.Run(ctx, command)
		isInstalled := !errors.Is(err, exec.ErrNotFound)
		if err != nil && isInstalled {
			*failure = fmt.Errorf("%s: %w", command, err)
		}
		s.hasProgram = s.hasProgram || isInstalled
		return text, err == nil
	}
	type chainID struct{ family, table, name string }
	viaNft := map[chainID]bool{} // With the nf_tables backend, nft also lists the chains of iptables.
	for _, program := range iptablesPrograms {
		text, ok := list(program+"-save", &s.iptablesErr)
		isNft := strings.Contains(text, "(nf_tables)")
		for _, c := range parseIptables(program, text) {
			s.chains = append(s.chains, c)
			viaNft[chainID{c.table.family, c.table.name, c.name}] = isNft
		}
		if !h.hasLegacyFilter(program) {
			continue
		}
		if isNft || !strings.Contains(text, "*filter") { // The default program belongs to the other backend.
			text, ok = list(program+"-legacy-save", &s.iptablesErr)
			s.chains = append(s.chains, parseIptables(program+"-legacy", text)...)
		}
		s.hasLegacy = true
		s.unreadLegacy = s.unreadLegacy || !ok
	}
	var text string
	text, s.hasNft = list("nft list ruleset", &s.nftErr)
	for _, c := range parseNft(text) {
		if !viaNft[chainID{c.table.family, c.table.name, c.name}] {
			s.chains = append(s.chains, c)
		}
	}
	s.hooked, s.hookedErr = h.HookedChains()
	return s
}

// Unread returns why the kernel may have chains for a hook that are missing here, or nil. A program that fails
// does not count if the kernel has no chain for it to list.
func (s *Ruleset) Unread(hook Hook) error {
	hasNone := errors.Is(s.hookedErr, errors.ErrUnsupported) || (s.hookedErr == nil && len(s.hooked[hook]) == 0)
	switch {
	case s.unreadLegacy:
		return errors.New("the rules of the legacy iptables need root and iptables-save")
	case s.iptablesErr != nil: // The program may be the legacy one, whose tables only root can see.
		return s.iptablesErr
	case hasNone:
		return nil
	case s.nftErr != nil:
		return s.nftErr
	case s.hasNft:
		return nil
	case s.hookedErr != nil && !s.hasProgram:
		return fmt.Errorf("%w, and asking the kernel failed: %w", ErrNoProgram, s.hookedErr)
	}
	listed := slices.Clone(s.chains)
	for _, name := range s.hooked[hook] {
		i := slices.IndexFunc(listed, func(c *Chain) bool { return c.hook == hook && c.name == name })
		if i < 0 {
			return fmt.Errorf("nftables has %s chains, but nft is not installed", hook)
		}
		listed = slices.Delete(listed, i, i+1)
	}
	return nil
}

// HasProgram reports whether a program that lists rules is installed.
func (s *Ruleset) HasProgram() bool { return s.hasProgram }
