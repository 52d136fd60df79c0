//go:build linux

package e2e

// These checks give the page a status that a short test cannot bring about.

import (
	"encoding/json"
	"fmt"
	"strings"
)

// editStatus makes the page receive each status s after a script has changed it. The result ends that.
func editStatus(b *browser, script string) (undo func()) {
	b.eval(fmt.Sprintf(`(real => {
		window.realFetch = real;
		window.fetch = async (...request) => {
			const s = await (await real(...request)).json();
			%s;
			return Response.json(s);
		};
	})(window.fetch)`, script), nil)
	return func() { b.eval("void (window.fetch = window.realFetch)", nil) }
}

// setWays returns a script that gives the peer the ways of an adopted site, each with two devices.
func setWays(b *browser, texts ...string) string {
	list, err := json.Marshal(texts)
	if err != nil {
		b.t.Fatal(err)
	}
	return fmt.Sprintf("s.words = {...s.words, ways: %s.map(text => ({devices: 2, text}))}", list)
}

// pageCountsWays shows the ways of an adopted site. A site can choose their reasons.
func pageCountsWays(b *browser) {
	undo := editStatus(b, setWays(b, "decrypted at the site", "on the direct path, because "+hostileTopic))
	defer undo()
	b.shows("Devices 4", "2 decrypted at the site", "2 on the direct path, because "+hostileTopic)
}

// pageExplainsKeepalives shows a site in split mode whose pings cross.
func pageExplainsKeepalives(b *browser) {
	undo := editStatus(b, `s.words = {...s.words, keepalives: {
		figure: "at least 1,200", unit: "stayed local", note: "about 30 crossed, mainly because of this.\nTo save more: do that."}}`)
	defer undo()
	b.shows("Keepalives at least 1,200 stayed local", "about 30 crossed, mainly because of this.", "To save more: do that.")
}

// pageShowsAdvice shows advice, which a gateway gives only after five minutes. It also shows a saving of 4 %.
func pageShowsAdvice(b *browser) {
	undo := editStatus(b, `
		s.peers[0].advice = [{period_ns: 300e9, bytes_link: 5000}];
		s.words = {advice: [{setting: "split", text: "Turn it on. It saves.", lines: ["sheaf set -c hub.toml"]}]};
		s.events = [{event: "noise", protocol: "mqtt", message: "PUBLISH", messages: 1, bytes_in: 1040, bytes_link: 1000}]`)
	defer undo()
	b.shows("How to cut the bill Turn it on. It saves. sheaf set -c hub.toml The estimates rest on this peer's last 5 min",
		"noise mqtt PUBLISH 1 1.0 kB 1.0 kB the same")
}

// pageKeepsWordsWhole checks that advice gets the width of its card, and that no address or figure is divided between
// lines. Only an address that is wider than a phone may be, and then between its groups.
func pageKeepsWordsWhole(b *browser) {
	const long = "[2001:db8:1234:5678:9abc:def0:1234:5678]:48883"
	words := []string{"192.168.100.200:48883", "[fd00:99::7]:8883", "172.16.200.0/24", "114.9 kB", "2030-06-15", "12.5 ms"}
	ways := setWays(b, strings.Repeat("of "+strings.Join(words, " and ")+" ", 5)+"open "+long, strings.Repeat("1234567890", 20))
	undo := editStatus(b, fmt.Sprintf(`%s; Object.assign(s.peers[0], {remote: %q, allowed: [%q]})`, ways, words[0], words[2]))
	defer undo()
	b.shows("Subnets "+words[2], words[0], long)
	for _, width := range []int{320, 400, 700, 1200} {
		b.resize(width)
		whole := append([]string{"5678]:48883", "9abc:"}, words...)
		if width >= 700 {
			whole = append(whole, long)
		}
		var got struct {
			Broken          []string
			Share, Overflow float64
		}
		b.eval(fmt.Sprintf(`(words => {
			const card = document.getElementById("link"), characters = [];
			for (const walker = document.createTreeWalker(card, NodeFilter.SHOW_TEXT); walker.nextNode();) {
				walker.currentNode.data.split("").forEach((_, i) => characters.push([walker.currentNode, i]));
			}
			const top = at => {
				const [node, i] = characters[at], range = new Range();
				range.setStart(node, i);
				range.setEnd(node, i + 1);
				return [...range.getClientRects()].at(-1)?.top;
			};
			const isBroken = (word, from = 0, at = card.textContent.indexOf(word, from)) =>
				at >= 0 && (top(at) !== top(at + word.length - 1) || isBroken(word, at + 1));
			return {
				broken: words.filter(word => isBroken(word)), overflow: card.scrollWidth - card.clientWidth,
				share: document.getElementById("ways-note").clientWidth / card.clientWidth,
			};
		})(%q.split("|"))`, strings.Join(whole, "|")), &got)
		if len(got.Broken) > 0 || got.Share < 0.8 || got.Overflow > 0 {
			b.t.Errorf("%d wide: %+v", width, got)
		}
		b.shoot(fmt.Sprint("words", width))
	}
}

// pageNamesForecasts starts in the view of plant-7. A site is over budget only once it has used more than its budget.
func pageNamesForecasts(b *browser) {
	const bill = `for (const p of [...s.peers, ...s.list?.peers ?? []]) Object.assign(p.bill, {
		budget_bytes: 50e6, bytes_link: %d, forecast_bytes: 80e6, forecast_pending: false, over_budget: true})`
	for _, c := range []struct {
		used           int
		warning, badge string
	}{
		{50_000_000, "The forecast of 80.0 MB exceeds the budget of 50.0 MB. So far, 50.0 MB have been used.", "up forecast over budget"},
		{50_000_001, "Over budget: 50.0 MB of 50.0 MB have been used.", "up over budget"},
	} {
		undo := editStatus(b, fmt.Sprintf(bill, c.used))
		b.eval(`location.hash = "#"`, nil)
		b.shows("plant-7 10.99.0.2 " + c.badge)
		pageLooks(b, fmt.Sprint("budget", c.used))
		b.eval(`location.hash = "#plant-7"`, nil)
		b.shows(c.warning)
		undo()
	}
}
