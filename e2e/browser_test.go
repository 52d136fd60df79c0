//go:build linux

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// A browser is a session of Chromium on a node, driven by W3C WebDriver.
type browser struct {
	t      *testing.T
	client *http.Client
	url    string // url is the WebDriver session's URL.
}

type jsonObject = map[string]any

// WebDriver's codes of keys.
const keyBackspace, keyTab, keyEnter, keyUp, keyDown = "\ue003", "\ue004", "\ue007", "\ue013", "\ue015"

// startBrowser starts Chromium in a PID namespace, so that all its processes end with the test.
func startBrowser(n *lab.Node) *browser {
	t := n.Lab.T
	n.Lab.RequireProgram("/usr/bin/chromedriver", "chromium-driver")
	cmd := n.Command("unshare", "--pid", "--kill-child", "--mount-proc", "chromedriver", "--port=9515")
	cmd.Env = append(os.Environ(), "HOME="+n.Lab.Dir, "TMPDIR="+n.Lab.Dir)
	driver := lab.Launch(t, "chromedriver", cmd)
	driver.AwaitOutput("started successfully")
	transport := &http.Transport{DialContext: n.Dial(netip.MustParseAddr("127.0.0.1"))}
	t.Cleanup(transport.CloseIdleConnections)
	b := &browser{t, &http.Client{Transport: transport, Timeout: 3 * time.Minute}, "http://127.0.0.1:9515/session"}
	var session struct{ SessionID string }
	b.do("", jsonObject{"capabilities": jsonObject{"alwaysMatch": jsonObject{
		"goog:chromeOptions": jsonObject{"args": []string{"--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server"}},
		"goog:loggingPrefs":  jsonObject{"browser": "SEVERE"},
	}}}, &session)
	b.url += "/" + session.SessionID
	return b
}

// do sends a command, and puts its value into result unless that is nil.
func (b *browser) do(path string, args jsonObject, result any) {
	b.t.Helper()
	body, _ := json.Marshal(args)
	resp, err := b.client.Post(b.url+path, "application/json", bytes.NewReader(body))
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	var answer struct{ Value json.RawMessage }
	if err = json.NewDecoder(resp.Body).Decode(&answer); err == nil && result != nil {
		err = json.Unmarshal(answer.Value, result)
	}
	if err != nil || resp.StatusCode != http.StatusOK {
		b.t.Fatalf("the browser's driver answers %s %s with the error %v and %.500s, want status 200", path, body, err, answer.Value)
	}
}

// devtools sends a DevTools protocol command.
func (b *browser) devtools(command string, args jsonObject, result any) {
	b.t.Helper()
	b.do("/goog/cdp/execute", jsonObject{"cmd": command, "params": args}, result)
}

// eval evaluates a JavaScript expression.
func (b *browser) eval(expression string, result any) {
	b.t.Helper()
	b.do("/execute/sync", jsonObject{"script": "return " + expression, "args": []any{}}, result)
}

// press types keys, wherever the focus is.
func (b *browser) press(keys string) {
	b.t.Helper()
	var actions []jsonObject
	for _, k := range keys {
		actions = append(actions, jsonObject{"type": "keyDown", "value": string(k)}, jsonObject{"type": "keyUp", "value": string(k)})
	}
	b.do("/actions", jsonObject{"actions": []jsonObject{{"type": "key", "id": "keys", "actions": actions}}}, nil)
}

// lacks returns "" if the page shows the texts in order. Otherwise it describes the first missing one.
func (b *browser) lacks(texts ...string) string {
	b.t.Helper()
	var all string
	b.eval(`document.body.innerText.replace(/\s+/g, " ")`, &all)
	rest, ok := all, false
	for _, text := range texts {
		if _, rest, ok = strings.Cut(rest, text); !ok {
			return text + "\nis not in its place in\n" + all
		}
	}
	return ""
}

// shows waits until the page shows the texts in order.
func (b *browser) shows(texts ...string) {
	b.t.Helper()
	lab.Eventually(b.t, lab.HangGuard, func() string { return b.lacks(texts...) })
}

// hides checks that the page does not show a text at present.
func (b *browser) hides(text string) {
	b.t.Helper()
	if b.lacks(text) == "" {
		b.t.Errorf("the page shows %q, want it hidden", text)
	}
}

// click clicks the first element that a CSS selector matches.
func (b *browser) click(selector string) {
	b.t.Helper()
	b.eval(fmt.Sprintf("document.querySelector(%q).click()", selector), nil)
}

// resize gives the window a width. A narrow one is that of a phone.
func (b *browser) resize(width int) {
	b.t.Helper()
	b.devtools("Emulation.setDeviceMetricsOverride", jsonObject{"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
}

// logIn opens a status page, which must ask for a token, and enters one.
func (b *browser) logIn(url, token string) {
	b.t.Helper()
	b.do("/url", jsonObject{"url": url}, nil)
	b.shows("Enter the token")
	b.press(token + keyEnter)
}

// shoot saves a screenshot if E2E_SHOTS names a directory.
func (b *browser) shoot(name string) {
	if dir := os.Getenv("E2E_SHOTS"); dir != "" {
		var shot struct{ Data []byte }
		b.devtools("Page.captureScreenshot", jsonObject{"captureBeyondViewport": true}, &shot)
		if err := os.WriteFile(filepath.Join(dir, name+".png"), shot.Data, 0o644); err != nil {
			b.t.Error(err)
		}
	}
}
