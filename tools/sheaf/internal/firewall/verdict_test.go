package firewall

import (
	"strings"
	"testing"
)

func devicePacket() Packet {
	p := Segment{deviceLAN, "lan0"}.Into("sheaf0")
	p.Protocol, p.To, p.Ports = "tcp", prefixes("192.0.2.2/32"), []uint16{8883}
	return p
}

const nftSets = `table inet fw {
	set lans {
		type ifname
		elements = { "eth7",
			     "lan0" }
	}
	set empty {
		type ipv4_addr
	}
	set learnt {
		type ipv4_addr
		flags dynamic,timeout
	}
	map ways {
		type ifname . ifname : verdict
		elements = { "lan0" . "wan0" : drop, "lan0" . "sheaf0" : jump log }
	}
	chain log {
		accept
	}
	chain limited {
		limit rate 25/second burst 50 packets return
		drop
	}
	chain marked {
		meta mark 0x1 return
		drop
	}
`

func TestNftOutcomes(t *testing.T) {
	for rules, want := range map[string]Outcome{
		`iifname "lan0" oifname "wan0" accept`:                            Dropped,
		`iifname "docker0" accept`:                                        Dropped,
		`iifname "accept" counter name "accept" log prefix "accept; "`:    Dropped,
		`comment "or accept"`:                                             Dropped,
		`oifname "sheaf0" ip saddr 10.1.1.0/24 accept`:                    Dropped,
		`oifname "sheaf0" ip daddr 10.99.0.1 accept`:                      Dropped,
		`oifname "sheaf0" tcp dport 1883 accept`:                          Dropped,
		`tcp dport < 8883 accept`:                                         Dropped,
		`tcp sport 22 accept`:                                             Dropped,
		`ip saddr @empty accept`:                                          Dropped,
		`iifname != @lans accept`:                                         Dropped,
		`meta mark 0x1 iifname "wan0" accept`:                             Dropped,
		`limit rate over 5/second accept`:                                 Dropped,
		`fib daddr type local accept`:                                     Dropped,
		`iifname . oifname { "lan0" . "wan0", "wan0" . "sheaf0" } accept`: Dropped,
		"iifname \"lan0\" goto marked\naccept":                            Dropped,
		`meta mark 0x1 accept`:                                            ProbablyDropped,
		`ip saddr @learnt accept`:                                         ProbablyDropped,
		`ct original ip daddr 10.9.9.9 accept`:                            ProbablyDropped,
		`ip saddr & 0.0.0.255 == 0.0.0.1 accept`:                          ProbablyDropped,
		`queue to 0`:                                                      ProbablyDropped,
		"jump marked\naccept":                                             ProbablyDropped,
		"ip saddr @learnt drop\naccept":                                   Undecided,
		"ether saddr 00:11:22:33:44:55 drop\naccept":                      Undecided,
		`ip saddr 10.1.0.7 accept`:                                        PartlyPassed,
		"ip saddr 10.1.0.7-10.1.0.9 drop\naccept":                         PartlyPassed,
		`iifname "lan*" counter packets 1 bytes 2 accept`:                 Passed,
		`iifname @lans oifname "sheaf0" ip saddr 10.1.0.0/16 accept`:      Passed,
		`iifname . oifname vmap @ways`:                                    Passed,
		`ip daddr { 192.0.2.1, 192.0.2.2 } tcp dport >= 8883 accept`:      Passed,
		`ip saddr != 10.1.1.0/24 ip daddr 0.0.0.0/0 accept`:               Passed,
		"meta mark 0x1 accept\naccept":                                    Passed,
		"tcp flags syn / fin,syn,rst,ack jump limited\naccept":            Passed,
		"tcp flags & (fin | syn | rst | ack) != syn drop\naccept":         Passed,
		"fib saddr . mark . iif oif missing drop\ntcp flags syn accept":   Passed,
	} {
		s := Ruleset{chains: parseNft(strings.Replace(forwardChain(rules), "table inet fw {\n", nftSets, 1))}
		if got := s.Judge(devicePacket()).Outcome; got != want {
			t.Errorf("%s: got %d, want %d", rules, got, want)
		}
	}
}

func iptablesForward(rules string) string {
	return "*filter\n:FORWARD DROP [0:0]\n:USER - [0:0]\n-A FORWARD -m state --state RELATED,ESTABLISHED -j ACCEPT\n" +
		"-A FORWARD " + strings.ReplaceAll(rules, "\n", "\n-A FORWARD ") + "\n-A USER -m limit --limit 25/sec --limit-burst 50 -j RETURN\n-A USER -j DROP\nCOMMIT\n"
}

func TestIptablesOutcomes(t *testing.T) {
	for rules, want := range map[string]Outcome{
		`-i docker0 ! -o docker0 -j ACCEPT`:                          Dropped,
		`-m comment --comment "a \" -j ACCEPT" -j LOG`:               Dropped,
		`-p tcp -m multiport --dports 22,1000:8882 -j ACCEPT`:        Dropped,
		"-g USER\n-j ACCEPT":                                         Dropped,
		`-m mark --mark 0x40000/0xff0000 -j ACCEPT`:                  ProbablyDropped,
		`-m socket -j ACCEPT`:                                        ProbablyDropped,
		"-m set --match-set banned src -j DROP\n-j ACCEPT":           Undecided,
		`-m iprange --src-range 10.1.0.5-10.1.0.9 -j ACCEPT`:         PartlyPassed,
		`-s 10.1.0.0/24 -i lan+ -m comment --comment -j -j ACCEPT`:   Passed,
		"-p tcp --tcp-flags FIN,SYN,RST,ACK SYN -j USER\n-j ACCEPT":  Passed,
		"-p tcp --tcp-flags FIN,SYN,RST,ACK NONE -j DROP\n-j ACCEPT": Passed,
	} {
		s := Ruleset{chains: parseIptables("iptables", iptablesForward(rules))}
		if got := s.Judge(devicePacket()).Outcome; got != want {
			t.Errorf("%s: got %d, want %d", rules, got, want)
		}
	}
}

func TestWhichChainsCount(t *testing.T) {
	closed := forwardChain("")
	for listing, want := range map[string]Outcome{
		strings.Replace(forwardChain(`iifname "lan0" accept`), "established", "related", 1): Dropped, // The replies do not pass.

		strings.Replace(closed, "hook forward", "hook prerouting", 1): Dropped,
		strings.Replace(closed, "hook forward", "hook input", 1):      Passed,
		strings.Replace(closed, "inet", "ip6", 1):                     Passed,
		strings.Replace(closed, "inet", "bridge", 1):                  Passed,
		strings.Replace(closed, "{\n", "{\nflags dormant\n", 1):       Passed,
	} {
		if got := (&Ruleset{chains: parseNft(listing)}).Judge(devicePacket()).Outcome; got != want {
			t.Errorf("%sgot %d, want %d", listing, got, want)
		}
	}
}

func TestNamedSetsAreBounded(t *testing.T) {
	const start, end = `elements = { "lan0", "`, `" }`
	for size, want := range map[int]Outcome{maxSetText: Passed, maxSetText + 1: ProbablyDropped} {
		set := "{\nset s {\n" + start + strings.Repeat("x", size-len(start+end)) + end + "\n}\n"
		s := Ruleset{chains: parseNft(strings.Replace(forwardChain("iifname @s accept"), "{\n", set, 1))}
		if got := s.Judge(devicePacket()).Outcome; got != want {
			t.Errorf("%d bytes: got %d, want %d", size, got, want)
		}
	}
}

// A first rule that accepts everything decides, whatever follows it.
func FuzzListings(f *testing.F) {
	f.Add(nftSets + "chain d {\ntype nat hook output priority 0\njump d\ngoto\nvmap { : }\n! !=\ntcp flags & (\ntcp sport != 1-2 redirect to :4748\n}")
	f.Add(iptablesForward("-g FORWARD\n-j\n! -s\n--tcp-flags") + "*nat\n:OUTPUT ACCEPT\n-A OUTPUT -j REDIRECT --to-ports 1\n-A")
	f.Fuzz(func(t *testing.T, text string) {
		s := Ruleset{chains: append(parseNft(text+"\n"+forwardChain(text)), parseIptables("iptables", text)...)}
		s.Judge(devicePacket())
		for _, r := range s.Redirects() {
			s.Judge(r.Client())
			r.DeleteCommand()
		}
		for _, c := range s.chains {
			c.rules = append([]rule{{action: accept}}, c.rules...)
		}
		if v := s.Judge(devicePacket()); v.Outcome != Passed {
			t.Errorf("%v has the outcome %d", v.Chain, v.Outcome)
		}
	})
}
