// Package doctor checks a host and a configuration for problems and suggests a fix for each.
// It changes nothing on the host.
//
// # The checks
//
// Doctor first reports what happened to the devices. Its later checks look for causes. It follows a packet through the
// firewall's rules, but sends none. It skips a check whose result depends on a rule that it cannot evaluate, such as
// one for a mark.
//
// Doctor looks for the cause from the bottom up: interface, route, name, port, TLS and login. In TUN mode, it warns if
// the interface towards the devices or the broker is down or has no carrier. Only the gateway on that host can see
// this.
//
// If a site has no LAN, or has a network for which join has not set it up, its doctor asks the hub which LANs it has
// for the site. That takes one connection to the hub's port. Doctor thereby notices a skipped peer add-subnet or join
// --refresh, and a wrong LAN. It also warns if a local network, such as that of containers, hides a part of a route to
// the hub.
//
// A LAN in which the host has no address or route may lie behind the default router. Its traffic is evidence for that
// only if it is newer than the host's other networks.
//
// If a gateway seems to run but cannot be asked, that is the only finding. With control = "off", and after the
// interface has been renamed, doctor recognises the interface by its addresses.
//
// Doctor checks the files as the gateway's user. That is the user of the running gateway or of the service. Without
// either, it is root in TUN mode, and otherwise the key's owner. If doctor cannot read the configuration, or the key or
// the peers of another user's gateway, that is the only finding.
//
// Doctor also reports every warning that sheaf status shows, such as a full disk, an exceeded budget, or a fallback
// from QUIC to TCP. A warning about a counter, such as that of rejected packets, lasts until the gateway restarts.
//
// # Findings
//
// A finding has a subject, a text and a fix. The subject has the printed label and a layer, and a fault can cause
// findings only in its own layer and in later ones. Findings with the same subject and the same kinds of text and fix
// form a group, of which doctor prints the first five.
//
// start with repeats the failure in the earliest layer, or else the likeliest warning. It leaves out the warnings that
// neither keep devices out nor cost the saving, such as those about buffers, a check that was not made, or a
// certificate that has yet to expire.
//
// Texts and fixes are values of the package advice, so each command for this gateway gets its -c. A gateway lists such
// commands in its verdicts.
package doctor
