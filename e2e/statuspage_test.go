//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/tunnel"
)

const (
	pageURL      = "http://127.0.0.1:9477/"
	pageToken    = "0123456789abcdef"
	uplinkTopic  = "meter/7/<b>power</b>"
	hostileTopic = "<img src=//192.0.2.9/x onerror=alert(1)>"
)

// The browser runs on the broker's gateway. Its peer gw1 cannot use UDP and exceeds its budget just by
// connecting. Its peer gw3 never connects.
func TestPageInBrowser(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 3)
	all := l.Configure(lab.TunnelOptions{Offload: true, Top: `stall = "20s"`})
	clients, broker := all[0], all[1]
	for g, top := range map[*lab.Gateway]string{
		broker:  "http = ':9477'\nhttp_token_file = 'token'\nmetrics = '127.0.0.1:9474'\nprice = '0.4 EUR/MB'\nbudget = '1 MB/month'\npeer_budget = '5 kB/month'\nmonth_file = 'month'\n",
		clients: "http = '0.0.0.0:9477'\nhttp_token_file = 'token'\n",
	} {
		text, err := os.ReadFile(g.Config)
		l.OrFatal(err, os.WriteFile(g.Config, append([]byte(top), text...), 0o600))
	}
	l.OrFatal(os.WriteFile(filepath.Join(l.Dir, "token"), []byte(pageToken), 0o600))
	l.Broker().Router.Run("nft", "table inet wall { chain in { type filter hook input priority 0; udp dport 4747 drop; }; }")
	l.Broker().StartMosquitto()
	broker.Start()
	b := startBrowser(l.Broker().Router)
	clients.Start()
	l.WaitUp(clients)
	for _, url := range []string{pageURL + "healthz", "http://127.0.0.1:9474/healthz", "http://127.0.0.1:9474/readyz"} {
		resp, err := b.client.Get(url)
		l.OrFatal(err)
		if resp.Body.Close() != nil || resp.StatusCode != 200 {
			t.Errorf("GET %s: the status is %s, want 200", url, resp.Status)
		}
	}

	pageLoads(b)
	pageListsPeers(b)
	b.shows("gw1 is up", "Transport tls", "Since", "s ago", "Round trip", " ms", "the peer connected over tls, not quic")
	subs := l.Clients().LAN.StartRole("subscribe", lab.Subscribers{Protocol: "mqtt", Broker: l.BrokerAddress(), First: l.Clients().Host4, Count: 6, Topic: "#"})
	for _, topic := range []string{"plant/7/temperature", hostileTopic} {
		l.Broker().LAN.StartRole("publish", lab.Publisher{Protocol: "mqtt", Broker: l.BrokerAddress(), From: l.Broker().Host4, Topic: topic, Rate: 100, For: time.Second}).Wait(nil)
	}
	subs.Finish(nil)
	l.Clients().LAN.StartRole("publish", lab.Publisher{Protocol: "mqtt", Broker: l.BrokerAddress(), From: l.Clients().Host4, Topic: uplinkTopic, Rate: 100, For: time.Second}).Wait(nil)
	b.shows("Over budget:", "Top topics from the peer", uplinkTopic, "Top topics to the peer", hostileTopic, "Top devices", l.Clients().Host4.String())
	_, _ = l.Clients().LAN.Try("mosquitto_pub", "-h", l.Broker().Host4.String(), "-p", "1884", "-t", "x", "-n") // Nothing listens there.
	b.shows("Warning: 10.1.0.10 could not reach 10.2.0.10:1884", "Fix: start the server")
	pageCountsWays(b)
	pageExplainsKeepalives(b)
	pageUnfolds(b)
	pageUnfoldsTotals(b)
	lab.Eventually(t, lab.HangGuard, func() string {
		time.Sleep(500 * time.Millisecond)
		_, site := pageNumbers(broker)
		return b.lacks(site...)
	})
	pageLooks(b, "site")
	pageKeepsWordsWhole(b)
	pageIsRead(b, "RootWebArea:sheaf: gw1 is up", "link:All peers", "region:Link", "term:Last heard", "progressbar:Budget used",
		"table:Top topics from the peer", "columnheader:Delay p99", "rowheader:messages")
	var faults []any // These include Content Security Policy violations.
	var elsewhere []string
	b.do("/se/log", jsonObject{"type": "browser"}, &faults)
	b.eval(`performance.getEntriesByType("resource").map(r => r.name).filter(url => !url.startsWith(origin + "/status?"))`, &elsewhere)
	if len(faults)+len(elsewhere) > 0 {
		t.Errorf("in the console: %v; requested: %v", faults, elsewhere)
	}
	pageNavigates(b, broker)

	b.eval(`document.getElementById("pause").focus()`, nil)
	b.press(keyEnter)
	b.shows("Resume", "Paused.")
	b.press(keyEnter)
	broker.Terminate()
	b.shows("The gateway is not responding. Showing data from", hostileTopic)
	broker.Start()
	b.shows("Pause All peers", "Link gw1 is up", "None yet")

	b.do("/url", jsonObject{"url": fmt.Sprintf("http://%v:9477/", l.Clients().WAN4)}, nil)
	b.shows("Enter the token")
	b.press("x" + keyEnter)
	b.shows("The token is incorrect.")
	b.press(pageToken + keyEnter)
	b.shows("Pause Warning: 10.1.0.10 could not reach", "subnets Link gw2 is up", "Not using the preferred transport: quic: no answer", "B/s with sheaf")
	pageKeepsItsOrder(b)
	b.press(keyTab + keyTab + keyEnter + keyTab + keyEnter) // This unfolds the technical details, and the list within them.
	b.shows("Why epochs ended", strings.Join(strings.Fields(clients.MustStatus().Peers[0].Lanes[0].Ends[0].Why), " "), "messages lane")
	b.shoot("epochs")

	pageFollowsFleet(b, l.Sites[2], all[2])
}

// The page of a new hub has the addresses, and no figure that only reflects the set-up.
func TestPageInBrowserOnNewHub(t *testing.T) {
	hosts := operationsLab(t)
	hub := hosts["the hub"][0]
	followSteps(t, hosts, operationSteps(t, "Open the status page"))
	hub.Enrol("sheaf invite plant-8")
	spareHost(hub.Lab, "second", 3).Sh("sheaf join " + hub.Token)
	hosts["a client"][0].WantOutput(echoMessage+"10.2.0.10", "returned")
	hub.WantOutput("sheaf status", "tunnel address 10.99.0.1.*plant-7 .* 10.99.0.2\\n")
	hub.WantOutput("sheaf peer list", "plant-7 .* 10.1.0.0/16 .* 10.99.0.2")

	b := startBrowser(hub.Node)
	b.logIn(pageURL, strings.TrimSpace(hub.Sh("cat /var/lib/sheaf/sheaf.page-token")))
	b.shows("Forecast - not known yet", "Saved - less than set-up has cost", "plant-8 10.99.0.3 down", "plant-7 10.99.0.2 up", "tunnel address 10.99.0.1")
	pageUnfoldsTotals(b)
	b.shows("The month includes joins and", "Saved today - less than set-up has cost", "on the peers' bills")
	pageLooks(b, "new")
	b.do("/url", jsonObject{"url": pageURL + "#plant-7"}, nil)
	b.shows("Tunnel address 10.99.0.2 Subnets 10.1.0.0/16 Transport", "Forecast - not known yet")
	pageNamesForecasts(b)
	pageOpensThroughTheTunnel(b, hub.Peer)
}

// pageOpensThroughTheTunnel opens the page of a site with a TUN interface at its tunnel address.
func pageOpensThroughTheTunnel(b *browser, site *userhost.Host) {
	const url = "http://10.99.0.2:9477/"
	site.Sh("umask 077; echo " + pageToken + " >/etc/sheaf/token")
	site.Sh(`sed -i 's/^reach = \[/&"10.99.0.2:9477", /' /etc/sheaf/sheaf.toml`) // set makes the gateway read this too.
	site.WantOutput("sheaf set http=10.99.0.2:9477 http_token_file=/etc/sheaf/token", url+".*has applied it")
	b.logIn(url, pageToken)
	b.shows("This gateway has the tunnel address 10.99.0.2")
	b.shows("hub is up")
}

// pageFollowsFleet shows a hub without peers, and then pages through the peers that it gets.
func pageFollowsFleet(b *browser, s *lab.Site, hub *lab.Gateway) {
	l := s.Router.Lab
	text := fmt.Sprintf("key = 'gw3.key'\ncontrol = %q\nlisten = ':4747'\npeers_dir = 'peers'\nhttp = '0.0.0.0:9477'\nhttp_token_file = 'token'\n[tun]\naddress = '%v/24'\n", hub.Control, s.Tunnel4)
	l.OrFatal(os.WriteFile(hub.Config, []byte(text), 0o600), os.Mkdir(filepath.Join(l.Dir, "peers"), 0o755))
	hub.Start()
	l.WaitUp(hub)
	b.logIn(fmt.Sprintf("http://%v:9477/", s.WAN4), pageToken)
	b.shows(`The gateway has no peers. Add one with "sheaf invite NAME -c ` + hub.Config)
	for i := 1; i <= 27; i++ {
		s.Router.Run(lab.Sheaf(b.t), "peer", "add", fmt.Sprint("pump-", i), "-c", hub.Config,
			"--fingerprint", tunnel.Fingerprint{byte(i)}.String(), "--allowed", fmt.Sprintf("10.128.%d.0/24", i))
	}
	b.shows("Peers up 0 of 27", "Down or failing 27", "List all", "pump-9 down", "pump-10 down", "1 to 25 of 27")
	b.shoot("fleet")
	pageReturnsToTheSite(b)
	b.click("#next")
	b.shows("Forecast pump-26 down", "26 to 27 of 27")
}

// pageReturnsToTheSite opens sites on a phone, and leaves them in both ways. The site's link must be in the window again.
func pageReturnsToTheSite(b *browser) {
	b.resize(390)
	for _, c := range []struct{ list, site, back string }{
		{"peers", "pump-20", "history.back()"},
		{"peers", "pump-21", `document.getElementById("back").click()`},
		{"down-list", "pump-1", "history.back()"},
	} {
		link := fmt.Sprintf("#%s a[href='#%s']", c.list, c.site)
		b.click(link)
		b.shows(c.site + " is down")
		b.eval(c.back, nil)
		b.shows("Peers up")

		var got struct{ HasFocus, IsInWindow bool }
		b.eval(fmt.Sprintf(`((link, box = link.getBoundingClientRect()) => ({
			hasFocus: link === document.activeElement, isInWindow: box.top >= 0 && box.bottom <= innerHeight,
		}))(document.querySelector(%q))`, link), &got)
		if !got.HasFocus || !got.IsInWindow {
			b.t.Errorf("after %s, the link %s has %+v, want both", c.back, link, got)
		}
	}
}

// pageLoads opens the page, which shows the fleet, and checks how many bytes it loads.
func pageLoads(b *browser) {
	var load struct{ Bytes, Milliseconds float64 }
	b.logIn(pageURL, pageToken)
	b.shows("Peers up 1 of 2")
	// The reload keeps the token. Reading the log clears it of the refused request.
	b.do("/refresh", jsonObject{}, nil)
	b.do("/se/log", jsonObject{"type": "browser"}, new([]any))
	b.shows("Peers up 1 of 2", "Down or failing 1 gw3 never seen", "Forecast over budget 1 gw1", "Billing month", "Forecast")
	b.hides("Top topics")
	b.eval(`{bytes: performance.getEntries().reduce((n, e) => n + (e.transferSize ?? 0), 0), milliseconds: performance.getEntriesByName("shown")[0].startTime}`, &load)
	lab.Observe(b.t, lab.Sample{What: "page load, ms", Value: load.Milliseconds})
	if load.Bytes == 0 || load.Bytes > 300e3 {
		b.t.Errorf("%.0f bytes", load.Bytes)
	}
}

// pageListsPeers sorts, filters and searches the peer list with the keyboard, and selects gw1.
func pageListsPeers(b *browser) {
	b.shows("Version gw3 10.99.0.3 fd00:99::3 down waiting for the peer to connect never", "gw1 10.99.0.1 fd00:99::1 up", "s ago", "1 to 2 of 2")
	b.press(strings.Repeat(keyTab, 4) + "nobody") // The search follows the pause button, and the two peers that need attention.
	b.shows("No peer matches.")
	b.press(strings.Repeat(keyBackspace, len("nobody")) + keyTab + keyDown)
	b.shows("Version gw3 10.99.0.3 fd00:99::3 down", "1 to 1 of 1")
	b.press(keyUp + keyTab + keyEnter) // This clears the state, and sorts by name.
	b.shows("Version gw1 10.99.0.1 fd00:99::1 up", "gw3 10.99.0.3 fd00:99::3 down", "1 to 2 of 2")
	b.press(strings.Repeat(keyTab, 9) + keyEnter) // The first row follows the nine headings.
}

// pageUnfolds checks that a peer's view hides its technical cards, and then opens them with the keyboard.
func pageUnfolds(b *browser) {
	b.shows("Peer details", "Technical details")
	for _, card := range []string{"Bytes on the link", "could not be merged", "Delays, drops and epochs"} {
		b.hides(card)
	}
	b.eval(`document.querySelector("#technical > summary").focus()`, nil)
	b.press(keyEnter)
}

// pageUnfoldsTotals checks that the page hides all totals and savings but the month's, and then opens them with the keyboard.
func pageUnfoldsTotals(b *browser) {
	b.shows("So far", "Saved", "Other totals")
	for _, total := range []string{"Saved today", "Savings ratio", "Cost Ratio", "for tunnel set-up", "on the peers' bills"} {
		b.hides(total)
	}
	b.eval(`document.querySelector("#totals > summary").focus()`, nil)
	b.press(keyEnter)
}

// pageNavigates starts in the view of gw1, and ends there. Each view has its own URL.
func pageNavigates(b *browser, hub *lab.Gateway) {
	b.eval(`document.getElementById("back").focus()`, nil)
	b.press(keyEnter)
	b.shows("gw1: 10.1.0.10 could not reach", "Forecast over budget 1 gw1", "% of 5.0 kB", "Version gw1 10.99.0.1 fd00:99::1 up warning over budget", "gw3 10.99.0.3 fd00:99::3 down") // The order by name has stayed.
	lab.Eventually(b.t, lab.HangGuard, func() string {
		time.Sleep(500 * time.Millisecond)
		fleet, _ := pageNumbers(hub)
		return b.lacks(fleet...)
	})
	b.shows("B/s with sheaf") // The chart has rates, which come from the history that the gateway keeps.
	pageLooks(b, "fleet")
	pageIsRead(b, "RootWebArea:sheaf: 1 of 2 peers up", "searchbox:Search", "combobox:State", "table:Peers", "link:gw3", "region:Down or failing",
		"progressbar:Budget used")
	for hash, want := range map[string][]string{
		"#gw3":               {"gw3 is down", "Last heard never", "Reason: waiting for the peer to connect"},
		"#?over_budget=true": {"Version gw1 10.99.0.1 fd00:99::1 up warning over budget", "1 to 1 of 1"},
		"#?sort=nonsense":    {"Version gw3 10.99.0.3 fd00:99::3 down", "1 to 2 of 2"},
		"#%3Cb%3E%&limit=x":  {`no peer named "<b>%&limit=x"`, "Peers up"},
	} {
		b.do("/url", jsonObject{"url": "about:blank"}, nil)
		b.do("/url", jsonObject{"url": pageURL + hash}, nil)
		b.shows(want...)
	}
	b.do("/se/log", jsonObject{"type": "browser"}, nil) // The invalid query is in the console.
	b.do("/url", jsonObject{"url": pageURL + "#gw1"}, nil)
	b.shows("gw1 is up")
}

// pageNumbers returns what "sheaf status" writes, as the page has to show it for the fleet and for
// the first peer. The other peer has no traffic.
func pageNumbers(g *lab.Gateway) (fleet, site []string) {
	var want []string
	text := strings.Join(strings.Fields(g.Site.Router.Run(lab.Sheaf(g.T), "status", "--verbose", "--control", g.Control)), " ")
	copies := func(pattern string, templates ...string) { // # is a number and its unit
		re := regexp.MustCompile(strings.ReplaceAll(pattern, "#", `([\d.]+ \w+)`))
		at := re.FindStringSubmatchIndex(text)
		if at == nil {
			g.T.Fatalf("no %q in %s", pattern, text)
		}
		for _, template := range templates {
			want = append(want, string(re.ExpandString(nil, template, text, at)))
		}
	}
	s := g.MustStatus()
	p := s.Peers[0]
	hasSavedToday := s.Saved.Today.Saved() > 0 // Today's total may be zero just after midnight.
	copies(`month \d+-\d+ #, #, (\d+% of the budget of #)`, "So far $1 $2 $3")
	if hasSavedToday {
		copies(`; this month: #, #`, "Saved $1 $2")
		copies(`saved today: #, #;`, "Saved today $1 $2")
	}
	totalsAt := len(want)
	copies(`without sheaf # with sheaf # ratio (\S+ less) tunnel set-up #`, "Savings ratio $3", "Without sheaf $1", "With sheaf $2 plus $4")
	fleet, want = want, slices.Concat([]string{p.Remote, fmt.Sprintf("Round trip %.1f ms", float64(p.RTT)/1e6)}, want[totalsAt:])
	for _, topic := range []string{uplinkTopic, "plant/7/temperature"} {
		copies(`PUBLISH (`+topic+`) (\S+) # # # (\S+ (?:less|more))`, "$1 mqtt PUBLISH $2 $3 $4 $6")
	}
	for _, d := range p.Devices {
		if d.Packets < 1000 && min(d.BytesReceived, d.BytesSent) >= 1000 {
			want = append(want, fmt.Sprintf("%v %d %.1f kB %.1f kB", d.Address, d.Packets, float64(d.BytesReceived)/1000, float64(d.BytesSent)/1000))
		}
	}
	if p.About == nil {
		return fleet, []string{"what the peer has not told yet"}
	}
	want = append(want, "Version "+p.About.Program, "Clock", fmt.Sprint("MTU ", p.About.MTU))
	copies(`# encrypted, # verbatim, # unique`, "Encrypted $1", "Verbatim $2", "Unique $3")
	copies(`messages lane: p50 #, p99 #`, fmt.Sprintf("messages $1 $2 %d %d", p.Lanes[0].Dropped, p.Lanes[0].Epochs))
	return fleet, want
}

// pageLooks checks that nothing overflows and that all text has a contrast ratio of at least 4.5 (WCAG 2.2,
// 1.4.10 and 1.4.3).
func pageLooks(b *browser, view string) {
	pageKeepsItsOrder(b)
	for _, width := range []int{320, 1200} {
		b.resize(width)
		for _, scheme := range []string{"light", "dark"} {
			b.devtools("Emulation.setEmulatedMedia", jsonObject{"features": []jsonObject{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
			var got struct {
				Width            int
				Ground, Contrast float64
			}
			b.eval(`(() => {
				const luminance = colour => colour.match(/\d+/g).slice(0, 3).reduce((sum, c, i) => sum + [.2126, .7152, .0722][i] * ((c / 255 + .055) / 1.055) ** 2.4, .05);
				const ground = (e, c = getComputedStyle(e).backgroundColor) => c.startsWith("rgba") ? ground(e.parentElement) : luminance(c);
				const ratios = [...document.querySelectorAll("body *")].filter(e => e.offsetWidth && e.innerText).map(e => luminance(getComputedStyle(e).color) / ground(e));
				const out = Math.max(...[...document.querySelectorAll("section")].map(e => e.scrollWidth - e.clientWidth));
				return {width: document.documentElement.scrollWidth + out, ground: ground(document.body), contrast: Math.min(...ratios.map(r => Math.max(r, 1 / r)))};
			})()`, &got)
			if got.Width > width || got.Contrast < 4.5 || (got.Ground < 0.5) != (scheme == "dark") {
				b.t.Errorf("%s, %s, %d wide: %+v", view, scheme, width, got)
			}
			b.shoot(fmt.Sprint(view, "-", scheme, width))
		}
	}
}

// pageKeepsItsOrder checks that the sections are drawn in the document's order, which the Tab key follows.
func pageKeepsItsOrder(b *browser) {
	b.t.Helper()
	var early []string
	b.eval(`[...document.getElementById("all").children].filter(e => e.offsetHeight)
		.filter((e, i, all) => i > 0 && e.offsetTop < all[i - 1].offsetTop).map(e => e.id)`, &early)
	if len(early) > 0 {
		b.t.Errorf("the sections %q are drawn above their predecessors, want the document's order", early)
	}
}

// pageIsRead checks what the page exposes to screen readers.
func pageIsRead(b *browser, wants ...string) {
	var tree struct {
		Nodes []struct{ Role, Name struct{ Value string } }
	}
	b.devtools("Accessibility.getFullAXTree", jsonObject{}, &tree)
	has := map[string]bool{}
	for _, n := range tree.Nodes {
		has[n.Role.Value+":"+strings.TrimSpace(n.Name.Value)] = true
	}
	for _, want := range append(wants, "main:", "status:", "alert:", "button:Pause") {
		if !has[want] {
			b.t.Errorf("the accessibility tree has no %q", want)
		}
	}
	for _, role := range []string{"image", "table", "button", "heading", "columnheader"} {
		if has[role+":"] {
			b.t.Errorf("there is a %s without a name", role)
		}
	}
}
