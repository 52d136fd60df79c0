package sitekeys

import "strings"

// CannotAdopt begins a site's reason for not adopting a server. It is part of the report that a site sends.
const CannotAdopt = "cannot adopt"

// Reasons says why a site differs from the settings that it has accepted. Each is empty, or a clause that
// follows the site's name.
type Reasons struct{ Routes, Adopt string }

// ParseReasons splits the text of a site's report, in which the reason about routes comes first.
func ParseReasons(why string) Reasons {
	i := strings.Index(why, CannotAdopt)
	if i < 0 {
		return Reasons{Routes: why}
	}
	return Reasons{Routes: strings.TrimSuffix(why[:i], "; "), Adopt: why[i:]}
}
