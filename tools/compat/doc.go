// Package compat checks that the working tree is compatible with earlier releases.
// It consists of tests, which "make compat" runs. They need the git history but not root.
//
// Each release is built from its commit and compared with the working tree:
//
//	api       the exported Go API, by apidiff
//	fields    the JSON fields and TOML keys of exported types
//	commands  commands, flags and flag defaults
//	config    the release's example files, and the older forms in testdata
//	outputs   JSON output, HTTP routes, and metric names, types and labels
//	files     key and month files, across an upgrade and a rollback
//	fleet     state, peer and port files, invitations and tokens across an upgrade, and mixed joins
//	traffic   mixed pairs of gateways, in both roles and over every transport
//	tls       the same pairs with decrypted TLS, for each source of session keys
//
// A separate test checks that a gateway with a [split] table uses packet mode with an older release.
//
// A deliberate break is listed in testdata/COMMIT.accepted, below the heading of the section of
// docs/upgrading.md that explains it. A new release is added to the releases table.
//
// The API is compared for the host's GOOS only. Gateways run in userspace mode on loopback.
package compat
