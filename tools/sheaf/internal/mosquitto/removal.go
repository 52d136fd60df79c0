package mosquitto

import (
	"net/netip"
	"slices"
	"strings"
)

// A Removal finds the listeners on addresses that the host is about to lose. mosquitto would not start with them.
type Removal struct {
	Config    *Config
	Addresses []netip.Addr
}

// listenerAddress returns the address of a listener line, or else zero.
func listenerAddress(o Option) netip.Addr {
	words := strings.Fields(o.Value)
	if o.Name != "listener" || len(words) < 2 {
		return netip.Addr{}
	}
	a, _ := netip.ParseAddr(words[1])
	return a
}

func (r Removal) isLost(o Option) bool { return slices.Contains(r.Addresses, listenerAddress(o)) }

// IsNeeded reports whether mosquitto has such a listener.
func (r Removal) IsNeeded() bool { return slices.ContainsFunc(r.Config.Options, r.isLost) }

// belongsToListener reports whether an option applies only to the listener before it.
func (r Removal) belongsToListener(o Option) bool {
	isOwn := slices.Contains(slices.Concat(bindOptions, transportOptions, accessOptions, limitOptions), o.Name)
	isSecurity := slices.Contains(securityOptions, o.Name) ||
		strings.HasPrefix(o.Name, "plugin_opt_") ||
		strings.HasPrefix(o.Name, "auth_opt_")
	return isOwn || (isSecurity && r.Config.isPerListener())
}

// Lines returns the numbers of a file's lines with those listeners and their own options, counted from 1.
func (r Removal) Lines(text string) (numbers []int) {
	isInLost := false
	for i, line := range strings.Split(text, "\n") {
		for _, o := range parse("", line) {
			if o.Name == "listener" {
				isInLost = r.isLost(o)
			}
			if isInLost && (o.Name == "listener" || r.belongsToListener(o)) {
				numbers = append(numbers, i+1)
			}
		}
	}
	return numbers
}

// CanDrop reports whether a text that was added to a file has only the lines of a [Plan], and no remaining listener
// depends on them. It also returns the plan's password file, if nothing else uses that.
func (r Removal) CanDrop(file, text string) (passwordFile string, ok bool) {
	added := parse(file, text)
	rest := slices.DeleteFunc(slices.Clone(r.Config.Options), func(o Option) bool {
		return r.isLost(o) || slices.Contains(added, o)
	})
	for _, o := range added {
		isPlansPasswords := o.Is("password_file", PasswordFile) || o.Is("password_file", listenerPasswordFile)
		isShared := isPlansPasswords || listenerAddress(o).IsLoopback() ||
			o.Name == "allow_anonymous" || o.Name == "per_listener_settings"
		// Beside a listener line, "allow_anonymous false" only restates the default.
		isDefault := o.Is("allow_anonymous", "false") && !rest.Has("allow_anonymous")
		isUnused := isShared && !rest.Has("listener", "port")
		if !r.isLost(o) && !r.belongsToListener(o) && !isDefault && !isUnused {
			return "", false
		}
		if isPlansPasswords && !slices.ContainsFunc(rest, func(other Option) bool { return other.Value == o.Value }) {
			passwordFile = o.Value
		}
	}
	return passwordFile, added.Has("listener")
}
