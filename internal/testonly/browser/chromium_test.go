package browser

import (
	"bufio"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// patience bounds every wait. It is far more than a busy machine needs.
const patience = 2 * time.Minute

var screenshots = flag.String("screenshots", "", "directory for pictures of the page")

type object = map[string]any

// tab is the newest tab of a Chromium process.
type tab struct {
	t        *testing.T
	to, from *os.File
	reader   *bufio.Reader
	session  string
	lastID   int
	requests []string // the addresses that the page has asked for
	errors   []string // exceptions, and errors in the console
}

// openTab starts the browser that CHROMIUM names, or else chromium.
func openTab(t *testing.T) *tab {
	profile, err := os.MkdirTemp(scratch, "profile")
	require.NoError(t, err)
	cmd := exec.Command(cmp.Or(os.Getenv("CHROMIUM"), "chromium"), "--headless", "--remote-debugging-pipe",
		"--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
		"--disable-sync", "--disable-dev-shm-usage", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
		// On a busy machine Chromium would drop keys that come before the first paint, and slow the tab down.
		"--allow-pre-commit-input", "--disable-renderer-backgrounding", "--disable-backgrounding-occluded-windows", "--disable-hang-monitor",
		"--user-data-dir="+profile, "about:blank")
	if os.Geteuid() == 0 {
		cmd.Args = append(cmd.Args, "--no-sandbox") // it doesn't start as root otherwise
	}
	commands, to, err := os.Pipe()
	require.NoError(t, err)
	from, answers, err := os.Pipe()
	require.NoError(t, err)
	cmd.ExtraFiles = []*os.File{commands, answers}
	require.NoError(t, cmd.Start(), "install Chromium, or name it in CHROMIUM")
	_, _ = commands.Close(), answers.Close()
	t.Cleanup(func() {
		_, _ = to.Close(), from.Close() // which ends the browser
		defer time.AfterFunc(10*time.Second, func() { _ = cmd.Process.Kill() }).Stop()
		_ = cmd.Wait()
	})
	b := &tab{t: t, to: to, from: from, reader: bufio.NewReader(from)}
	b.addTab()
	return b
}

// addTab opens a tab, which gets all later commands. The earlier tabs stay open, and count as visible.
func (b *tab) addTab() {
	b.session = ""
	var ids struct{ TargetID, SessionID string }
	b.call("Target.createTarget", object{"url": "about:blank"}, &ids)
	b.call("Target.attachToTarget", object{"targetId": ids.TargetID, "flatten": true}, &ids)
	b.session = ids.SessionID
	for _, domain := range []string{"Runtime", "Log", "Network"} {
		b.call(domain+".enable", object{}, nil)
	}
	b.call("Emulation.setFocusEmulationEnabled", object{"enabled": true}, nil)
	b.resize(1280, 920)
}

// try sends a command, notes the events before its answer, and returns the browser's refusal.
func (b *tab) try(method string, params object, result any) error {
	b.lastID++
	request, err := json.Marshal(object{"id": b.lastID, "sessionId": b.session, "method": method, "params": params})
	require.NoError(b.t, err)
	_, err = b.to.Write(append(request, 0))
	require.NoError(b.t, err)
	require.NoError(b.t, b.from.SetReadDeadline(time.Now().Add(patience)))
	for {
		data, err := b.reader.ReadBytes(0)
		require.NoError(b.t, err, method)
		var m struct {
			ID            int
			Method        string
			Result, Error json.RawMessage
			Params        struct {
				Request struct{ URL string }
				Entry   struct{ Level string }
			}
		}
		require.NoError(b.t, json.Unmarshal(data[:len(data)-1], &m))
		switch {
		case m.Method == "Network.requestWillBeSent":
			b.requests = append(b.requests, m.Params.Request.URL)
		case m.Method == "Runtime.exceptionThrown", m.Params.Entry.Level == "error":
			b.errors = append(b.errors, string(data))
		case m.ID != b.lastID:
		case m.Error != nil:
			return fmt.Errorf("%s: %s", method, m.Error)
		case result == nil:
			return nil
		default:
			return json.Unmarshal(m.Result, result)
		}
	}
}

func (b *tab) call(method string, params object, result any) {
	b.t.Helper()
	require.NoError(b.t, b.try(method, params, result))
}

// eval returns the value of an expression, in which $ is querySelector. It is nil if the
// expression fails, as it may while the page loads.
func (b *tab) eval(expression string) any {
	var answer struct{ Result struct{ Value any } }
	expression = "(($) => " + expression + ")((s) => document.querySelector(s))"
	_ = b.try("Runtime.evaluate", object{"expression": expression, "returnByValue": true, "awaitPromise": true}, &answer)
	return answer.Result.Value
}

// until waits for a condition, which is formatted as by Sprintf.
func (b *tab) until(condition string, args ...any) {
	b.t.Helper()
	condition = fmt.Sprintf(condition, args...)
	for began, poll := time.Now(), time.Tick(50*time.Millisecond); b.eval(condition) != true; <-poll {
		if time.Since(began) > patience {
			b.t.Fatalf("never true: %s\nerrors: %s\npage: %s", condition, b.errors, b.eval("document.body.innerText"))
		}
	}
}

// shows waits until an element's text matches a regular expression.
func (b *tab) shows(selector, pattern string) {
	b.t.Helper()
	b.until("$(%q).checkVisibility() && new RegExp(%q).test($(%[1]q).textContent)", selector, pattern)
}

// visit waits for the new document, so that no later check sees the one before.
func (b *tab) visit(url string) {
	b.t.Helper()
	b.until("window.left = true")
	var answer struct{ ErrorText string }
	b.call("Page.navigate", object{"url": url}, &answer)
	require.Empty(b.t, answer.ErrorText, url)
	b.until(`!window.left && document.readyState == "complete"`)
}

func (b *tab) resize(width, height int) {
	b.call("Emulation.setDeviceMetricsOverride", object{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
}

func (b *tab) prefer(scheme string) {
	b.call("Emulation.setEmulatedMedia", object{"features": []object{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
	b.until("getComputedStyle(document.body).colorScheme == %q", scheme)
}

// click clicks an element once it is what a pointer in its middle would hit. That is one
// step inside the page, so that no update can move the element in between.
func (b *tab) click(selector string) {
	b.t.Helper()
	b.until(`{
		const e = $(%q);
		e.scrollIntoView({block: "nearest"});
		const r = e.getBoundingClientRect();
		if (document.elementFromPoint(r.x + r.width / 2, r.y + r.height / 2) !== e) return false;
		e.click();
		return true;
	}`, selector)
}

// press presses and releases Tab or Enter.
func (b *tab) press(key string) {
	text := map[string]string{"Tab": "\t", "Enter": "\r"}[key]
	for _, kind := range []string{"keyDown", "keyUp"} {
		b.call("Input.dispatchKeyEvent", object{"type": kind, "key": key, "text": text, "windowsVirtualKeyCode": text[0]}, nil)
	}
}

// names returns what a screen reader is given: the names of the elements, by role.
func (b *tab) names() map[string][]string {
	var tree struct {
		Nodes []struct{ Role, Name struct{ Value string } }
	}
	b.call("Accessibility.getFullAXTree", object{}, &tree)
	out := map[string][]string{}
	for _, n := range tree.Nodes {
		out[n.Role.Value] = append(out[n.Role.Value], n.Name.Value)
	}
	return out
}

// picture saves a screenshot, if those are wanted, after the charts have had time to fill.
func (b *tab) picture(name string) {
	if *screenshots == "" {
		return
	}
	select {
	case <-time.After(6 * time.Second):
	case <-b.t.Context().Done():
	}
	b.eval("scrollTo(0, 0)") // a click may have scrolled
	var shot struct{ Data []byte }
	b.call("Page.captureScreenshot", object{}, &shot)
	require.NoError(b.t, os.WriteFile(filepath.Join(*screenshots, name+".png"), shot.Data, 0o644))
}
