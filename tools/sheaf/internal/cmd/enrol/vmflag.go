package enrol

import (
	"errors"
	"fmt"
	"net/netip"
	"runtime"
	"slices"

	"github.com/spf13/pflag"

	"sheaf/engine/fleet/enrol"
	"sheaf/internal/base/cidr"
	"sheaf/netstack"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
)

// anyNetwork is the value of a --vm without a prefix.
const anyNetwork = "auto"

// A vmFlag is the --vm of join, which selects the guests' networks among the site's subnets.
type vmFlag struct {
	isSet bool
	named cli.PrefixList
}

func (v *vmFlag) addTo(flags *pflag.FlagSet) {
	flags.Func("vm", "give the invited subnet to this host's virtual machines; `PREFIX` selects one of several", v.set)
	flags.Lookup("vm").NoOptDefVal = anyNetwork
}

// set runs before the enrolment, so a mistake does not use up the token.
func (v *vmFlag) set(value string) error {
	if !netstack.HasStack || runtime.GOOS != "linux" {
		return errors.New("virtual machines need Linux and the full build, not the slim one")
	}
	v.isSet = true
	if value == anyNetwork {
		return nil
	}
	return v.named.Set(value)
}

// takeNetworks accepts "--vm PREFIX", whose prefix arrives as an argument. It returns the other arguments.
func (v *vmFlag) takeNetworks(args []string) (others []string) {
	for _, arg := range args {
		if p, err := netip.ParsePrefix(arg); err == nil && v.isSet {
			v.named = append(v.named, p.Masked())
		} else {
			others = append(others, arg)
		}
	}
	return others
}

// choose returns the guests' networks. It never takes a network to which the host is attached, because the devices
// there would lose the tunnel. It keeps the current networks if the hub knows one of them.
func (v *vmFlag) choose(g *enrol.Grant, attached, current []netip.Prefix) ([]netip.Prefix, error) {
	isGranted := func(p netip.Prefix) bool { return cidr.AnyCovers(g.Subnets, p) }
	isAttached := func(p netip.Prefix) bool { return slices.ContainsFunc(attached, p.Overlaps) }
	addSubnet := "run on the hub: sudo sheaf peer add-subnet " + display.ShellQuote(g.Name)
	for _, p := range v.named {
		switch {
		case isAttached(p):
			return nil, fmt.Errorf("%v overlaps a network of this host; choose another", p)
		case !isGranted(p):
			return nil, fmt.Errorf("the hub does not have %v for this site; %s %v", p, addSubnet, p)
		}
	}
	free := slices.DeleteFunc(slices.Clone(g.Subnets), func(p netip.Prefix) bool {
		return isAttached(p) || p.IsSingleIP()
	})
	switch {
	case len(v.named) > 0:
		return v.named, nil
	case slices.ContainsFunc(current, isGranted):
		return current, nil
	case len(g.Subnets) == 0:
		return nil, fmt.Errorf("the hub has no subnet for this site; %s PREFIX", addSubnet)
	case len(free) == 0:
		return nil, fmt.Errorf(
			"the guests need a network of their own that this host is not attached to, and the hub has only %s; %s PREFIX",
			display.List(g.Subnets), addSubnet)
	case len(free) > 2 || (len(free) == 2 && free[0].Addr().Is4() == free[1].Addr().Is4()):
		return nil, fmt.Errorf("each of %s could be the guests' network; name it, as in --vm=%v",
			display.List(free), free[0])
	}
	return free, nil
}
