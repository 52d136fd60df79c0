// Package compat checks that the working tree is compatible with earlier releases.
// It consists of tests, which "make compat" runs. They need the git history but not root.
// "make compat-core", which CI runs, builds only the oldest release and the last two.
//
// Each release is built from its commit and compared with the working tree:
//
//	api       the exported Go API, by apidiff
//	fields    the JSON fields and TOML keys of exported types
//	commands  commands, flags and flag defaults
//	config    the release's example files, and the older forms in testdata, with and without root
//	outputs   JSON output, HTTP routes, and metric names, types and labels
//	files     key and month files, across an upgrade and a rollback
//	fleet     state, peer and port files, invitations and tokens across an upgrade, and mixed joins
//	traffic   mixed pairs of gateways, in both roles and over every transport
//	tls       the same pairs with decrypted TLS, for each source of session keys
//
// These checks apply to releases from 0.2.0:
//
//	bills      the bills file and a peer file with a budget, across an upgrade and a rollback
//	addresses  the record of addresses and a replacement invitation, across an upgrade
//	subnets    the refused subnets, across an upgrade (this needs user namespaces and /dev/net/tun)
//	settings   site settings in both roles, and their file across an upgrade and a rollback
//	split      mixed pairs in split mode
//	transfers  mixed pairs that send chunks over a path with loss
//	refusal    mixed pairs in split mode whose server is down
//	stop       mixed pairs in split mode, of which one stops under a TLS connection
//	set        split mode by "sheaf set" alone, across an upgrade and a rollback (from 0.3.0)
//
// These checks apply to releases from 0.4.0:
//
//	identities  site identities across an upgrade and a rollback, chosen by a device's certificate in mixed pairs
//	note        the record that join writes for doctor, across an upgrade
//
// These checks apply to releases from 0.5.0:
//
//	strict    strict identities in mixed pairs, across an upgrade and a rollback
//	tls-site  the peer file of a site that has joined with --tls, across an upgrade
//	bridge    the file that "sheaf bridge" writes for mosquitto, across an upgrade (this needs user namespaces)
//
// These checks apply to releases from 0.6.0:
//
//	facts  the file with the facts of a join, across an upgrade and a rollback
//	relay  the gateway's record of a bridge, and the bridge's traffic, across both (this needs user namespaces)
//
// These checks apply to releases from 0.7.0:
//
//	retained  the origins of the bridge's retained messages, across an upgrade and a rollback (this needs user namespaces)
//	proofs    the proofs of client certificates, across both
//
// These checks apply to releases from 0.9.0:
//
//	logs  the verdict and "replay --check" for a log with records that are not messages
//	init  the files that "init -c" creates in /etc/sheaf (this needs user namespaces)
//
// These checks apply to releases from 0.10.0:
//
//	leases    the stored addresses of guests, across an upgrade and a rollback
//	replicas  the heartbeats, arrivals and requests to reload of mixed replicas
//	rootless  an ordinary user's gateway with the default control socket, and the other build's commands
//
// Adoption needs a router, so the upgrade tests in e2e check it, together with signed
// handshakes and client certificates.
//
// Separate tests check that split mode and site settings do not disturb a release that has neither.
//
// A deliberate break is listed in testdata/COMMIT.accepted, below the heading of the section of
// docs/reference/upgrade-steps.md that explains it. For a release before 0.6.0, that section may be in
// docs/reference/upgrading-before-0.6.md or docs/development/old-releases.md instead.
// A new release is added to the releases table.
//
// The API is compared for the host's GOOS only. Gateways with traffic run in userspace mode on loopback.
package compat
