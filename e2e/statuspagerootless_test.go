//go:build linux

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// A rootlessFleet is a hub and its sites, which an ordinary user runs on one host.
type rootlessFleet struct {
	*userhost.Host
	hub   *lab.Process
	sites map[string]*lab.Process
}

const rootlessHubFile = "/var/user/hub/sheaf.toml"

// atHub runs a command for the hub, and returns its output.
func (f *rootlessFleet) atHub(arguments string) string {
	return f.Sh(asOrdinaryUser("sheaf " + arguments + " -c hub/sheaf.toml"))
}

// startRootlessFleet starts a hub with its page, and a site for each name. The sites forward the ports from 1884 on.
func startRootlessFleet(t *testing.T, names ...string) *rootlessFleet {
	_, h := rootlessHosts(t)
	f := &rootlessFleet{Host: h, sites: map[string]*lab.Process{}}
	f.atHub("init --userspace --broker 1883 --endpoint 127.0.0.1")
	f.atHub("set http=on")
	f.hub = startUp(h, "exec "+asOrdinaryUser("exec sheaf up -c hub/sheaf.toml"))
	for i, name := range names {
		token := printedToken.FindString(f.atHub("invite " + name))
		join := fmt.Sprintf("exec sheaf join --up -c %s/sheaf.toml --forward %d %s", name, 1884+i, token)
		f.sites[name] = startUp(h, "exec "+asOrdinaryUser(join))
	}
	return f
}

// startProxy serves the page below /a/ and /b/ at another address, and returns the proxy's URL.
func startProxy(n *lab.Node) string {
	page, err := url.Parse(pageURL)
	n.Lab.OrFatal(err)
	proxy := httputil.NewSingleHostReverseProxy(page)
	proxy.Transport = &http.Transport{DialContext: n.Dial(netip.MustParseAddr("127.0.0.1"))}
	mux := http.NewServeMux()
	mux.Handle("/a/", http.StripPrefix("/a", proxy))
	mux.Handle("/b/", http.StripPrefix("/b", proxy))

	server := &httptest.Server{Listener: n.Listen(netip.MustParseAddrPort("192.0.2.2:8080")), Config: &http.Server{Handler: mux}}
	server.Start()
	n.Lab.T.Cleanup(server.Close)
	return server.URL
}

func TestPageInBrowserBehindProxy(t *testing.T) {
	f := startRootlessFleet(t, "plant-6", "plant-7", "plant-8")
	f.atHub("set price=4EUR/MB")
	f.atHub("set --site plant-7 price=100EUR/MB")
	wantEchoAt(f.Host, 1885)
	proxy := startProxy(f.Node)
	b := startBrowser(f.Node)
	b.devtools("Emulation.setTimezoneOverride", jsonObject{"timezoneId": "Asia/Tokyo"}, nil)
	b.logIn(proxy+"/a/", strings.TrimSpace(f.Sh("cat /var/user/hub/sheaf.page-token")))
	b.shows("Peers up 3 of 3", "times in GMT+9")

	pageSumsTheBills(b, f)
	pageSelectsItsGateway(b, f)
	pageKeepsTheFocus(b, f)
	pageShowsAdvice(b)
	pageSaysFailing(b, f)
	pageNamesRemovedSites(b, f)
	pageNoticesAFrozenHub(b, f)
	pageAllowsForASlowLink(b)

	// Another path may lead to another gateway, which must not get this one's token.
	b.do("/url", jsonObject{"url": proxy + "/b/"}, nil)
	b.shows("Enter the token", "NAME.page-token", "beside the configuration file")
	b.hides("/var/user") // Anyone can read this text.
	b.shoot("login")
}

// pageSumsTheBills compares the fleet's month on the page and in the status with the sum of the bills.
func pageSumsTheBills(b *browser, f *rootlessFleet) {
	sum := regexp.MustCompile(`all peers: .*?, ([\d.]+ EUR);`)
	lab.Eventually(b.t, lab.HangGuard, func() string {
		bills, status := f.atHub("peer list --bill"), f.atHub("status")
		m := sum.FindStringSubmatch(bills)
		if m == nil || !strings.Contains(status, ", "+m[1]) {
			return "the status lacks the sum of the bills:\n" + bills + status
		}
		return b.lacks("So far", "B "+m[1], "Forecast", "Saved", "Peers Search")
	})
}

// pageSelectsItsGateway makes the page suggest a command.
func pageSelectsItsGateway(b *browser, f *rootlessFleet) {
	f.Sh(asOrdinaryUser("cd hub/peers && echo invalid | tee a.toml b.toml"))
	b.shows("Not applied:", `"sheaf status -c `+rootlessHubFile+`" lists more.`)
	f.Sh(asOrdinaryUser("cd hub/peers && rm a.toml b.toml"))
}

// pageKeepsTheFocus stops sites while a link has the focus. Sites that are down come first, so the rows move.
func pageKeepsTheFocus(b *browser, f *rootlessFleet) {
	stop := func(name string) {
		f.Finish(f.sites[name], true)
		var reason []string
		lab.Eventually(b.t, lab.HangGuard, func() string {
			status := f.atHub("status " + name)
			reason = regexp.MustCompile(`reason +(.*)`).FindStringSubmatch(status)
			return lab.MissingUnless(reason != nil, status)
		})
		b.shows("Down or failing", name+" seen", reason[1], "Forecast over budget", "Version", name, "down "+reason[1])
	}
	for _, c := range []struct{ list, focused, stopped string }{
		{"peers", "plant-8", "plant-8"},
		{"down-list", "plant-8", "plant-7"},
	} {
		b.eval(`location.hash = "#"`, nil)
		b.shows("Peers up")
		b.eval(fmt.Sprintf(`document.querySelector("#%s a[href='#%s']").focus()`, c.list, c.focused), nil)
		stop(c.stopped)
		b.shoot("stopped")
		b.press(keyEnter)
		b.shows(c.focused+" is down", "Since", "GMT+9", "Reason: ")
	}
}

// pageSaysFailing stops the broker, so that the only device of plant-6 does not get in.
func pageSaysFailing(b *browser, f *rootlessFleet) {
	f.StopMosquitto()
	f.Sh("! mosquitto_pub -h 127.0.0.1 -p 1884 -t t -n")
	b.eval(`location.hash = "#plant-6"`, nil)
	b.shows("plant-6 is failing", "no device gets in")

	var state string
	b.eval(`document.getElementById("link").dataset.state`, &state)
	if state != "fault" {
		b.t.Errorf("a failing site has the colour of the state %q, want fault", state)
	}
	pageLooks(b, "failing")
}

// pageNamesRemovedSites removes the site that has a price of its own. It ends in the view of plant-8.
func pageNamesRemovedSites(b *browser, f *rootlessFleet) {
	f.atHub("peer remove plant-7")
	b.click("#back")
	row := regexp.MustCompile(`plant-7 +removed .*? ago +([\d.]+ kB) .* ([\d.]+ EUR)`)
	lab.Eventually(b.t, lab.HangGuard, func() string {
		bills := f.atHub("peer list --bill")
		m := row.FindStringSubmatch(bills)
		if m == nil {
			return "the bills have no row for the removed site:\n" + bills
		}
		return b.lacks("So far", fmt.Sprintf("The month includes 1 removed peer (%s, %s) and joins", m[1], m[2]), "1 to 2 of 2")
	})
	pageLooks(b, "removed")

	b.click("#peers a[href='#plant-8']")
	b.shows("plant-8 is down")
	b.hides("removed peer")
}

// pageNoticesAFrozenHub stops the hub's process, whose connections then stay open without an answer.
func pageNoticesAFrozenHub(b *browser, f *rootlessFleet) {
	const notice = "The gateway is not responding."
	// The page must not wait for its request to fail, so that request never does.
	b.eval(`void (AbortSignal.timeout = () => new AbortController().signal)`, nil)
	f.Lab.OrFatal(f.hub.Cmd.Process.Signal(syscall.SIGSTOP))
	b.shows(notice+" Showing data from", "GMT+9")

	f.Lab.OrFatal(f.hub.Cmd.Process.Signal(syscall.SIGCONT))
	lab.Eventually(b.t, lab.HangGuard, func() string { return lab.MissingUnless(b.lacks(notice) != "", "the notice has stayed") })
}

// slowAnswers gives a page a manual clock, on which each answer takes answerTime. It notes in wasMarked whether the
// data was marked as old before that answer.
const slowAnswers = `{
	const timers = new Set(), realFetch = fetch;
	let now = 0;
	window.answerTime = 5000;
	performance.now = () => now;
	window.clearTimeout = timer => timers.delete(timer);
	window.setTimeout = (run, wait, ...values) => {
		const timer = {at: now + wait, run: () => run(...values)};
		timers.add(timer);
		return timer;
	};
	window.fetch = (...request) => {
		now += answerTime;
		for (const timer of timers) if (timer.at <= now && timers.delete(timer)) timer.run();
		window.wasMarked = document.getElementById("all").classList.contains("stale");
		return realFetch(...request);
	};
}`

// pageAllowsForASlowLink checks which answers are late. The page no longer polls afterwards.
func pageAllowsForASlowLink(b *browser) {
	wantMark := func(answer string, want bool) {
		var got bool
		b.eval("wasMarked", &got)
		if got != want {
			b.t.Errorf("before %s, the data is marked as old: %v, want %v", answer, got, want)
		}
	}
	b.devtools("Page.addScriptToEvaluateOnNewDocument", jsonObject{"source": slowAnswers}, nil)
	b.do("/refresh", jsonObject{}, nil)
	b.shows("plant-8 is down")
	wantMark("a slow first answer", false)

	for _, step := range []struct {
		answer       string
		milliseconds int
		want         bool
	}{
		{"an equally slow answer", 5000, false},
		{"a much slower answer", 14000, true},
		{"a fast answer", 0, false},
		{"an answer just in time", 3999, false},
		{"another fast answer", 0, false},
		{"a late answer", 4000, true},
	} {
		b.eval(fmt.Sprintf("(answerTime = %d, onhashchange())", step.milliseconds), nil) // The handler asks the gateway.
		wantMark(step.answer, step.want)
	}
}
