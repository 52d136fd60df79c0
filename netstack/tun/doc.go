// Package tun manages a Linux TUN interface: its packets, addresses, routes and policy rules.
//
// [Open] creates the interface. The kernel removes it, with its addresses and routes, when it
// is closed or the process ends. Only the unreachable routes of Config.Fallback and their pins stay behind,
// until [DropFallbacks] removes them. [Interface.Keep] restores what other programs delete.
// [Interface.Detach] leaves the interface to the gateway's next process instead (kept.go).
// [Interface.Exempt] keeps the tunnel's own packets out of its routes (bypass.go).
// [Interface.Steer] sends the connections to single servers into it (steering.go), except those of
// [Interface.DialDirect] (direct.go) and [Interface.DialDirectFor] (exit.go).
// [Interface.ResetDirect] ends a client's earlier connection at such a server (reset.go).
// [Interface.WatchPolicy] keeps other programs' policy rules from overriding the routes (pin.go). It reports
// the rules that still do (policy.go),
// and [Interface.Overridden] those that override the steering (override.go).
// The bypass, the steering, its blocks and the pins each describe their rules as a ruleSet, which makes the kernel's
// rules match (ruleset.go).
//
// With Config.Offload, the kernel may deliver TCP and UDP super-segments and partial checksums.
// Read turns them into the packets that a network card would send (split.go). Write joins
// packets only if the kernel will split them into the same bytes again (coalesce.go).
// [Interface.ReadWhole] and [Interface.WriteWhole] pass a transfer's super-segments on uncut. Without
// offloads, each packet takes one system call and is not modified.
//
// The package also reads the host's side without an interface. A [Host] follows its addresses and routes,
// [IsContainerBridge] recognises its containers' bridges, [IsOwnRule] tells sheaf's policy rules from others, and
// [ReversePathDrops] counts what its reverse-path filter has dropped.
//
// Limitations: an existing persistent interface cannot be adopted. On other systems Open
// fails, and a [Host] knows only the directly connected networks.
package tun
