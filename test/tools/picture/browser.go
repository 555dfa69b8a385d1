//go:build linux

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"pen/internal/base/wait"
	"pen/test/lib/lab"
)

const (
	width = 1200

	// heightScript gives the height down to the end of the services, or 0 until the page has marked the
	// takeover and has the rate of new connections, which takes two updates.
	heightScript = `document.querySelector(".charts:not([hidden]) .moves div") && document.querySelector("article").counters.accepted.rate
		? Math.ceil(document.getElementById("services").getBoundingClientRect().bottom) + 14 : 0`
)

type object = map[string]any

func findChromium() (string, error) {
	path, err := exec.LookPath("chromium")
	if err != nil {
		return "", fmt.Errorf("%w; on Debian: apt-get install chromium", err)
	}
	return path, nil
}

// screenshot returns a node's status page as PNG. The browser runs in the node's network namespace.
func screenshot(ctx context.Context, chromium string, n *lab.Node) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	b, err := startBrowser(ctx, chromium, n)
	if err != nil {
		return nil, err
	}
	defer b.close()
	if err := b.open(pageURL); err != nil {
		return nil, err
	}
	var height struct{ Result struct{ Value int } }
	for height.Result.Value == 0 {
		if !wait.Sleep(ctx, 200*time.Millisecond) {
			return nil, fmt.Errorf("wait for the takeover in the charts: %w", ctx.Err())
		}
		if err := b.call("Runtime.evaluate", object{"expression": heightScript}, &height); err != nil {
			return nil, err
		}
	}
	clip := object{"x": 0, "y": 0, "width": width, "height": height.Result.Value, "scale": 1}
	var picture struct{ Data []byte }
	err = b.call("Page.captureScreenshot", object{"clip": clip, "captureBeyondViewport": true}, &picture)
	return picture.Data, err
}

// browser is a Chromium that speaks the DevTools protocol on two pipes. Its own option --screenshot
// cannot wait for data that comes after the page has loaded.
type browser struct {
	cmd      *exec.Cmd
	commands *os.File
	replies  *os.File
	reader   *bufio.Reader // of replies
	session  string        // of the open page
	lastID   int
}

func startBrowser(ctx context.Context, chromium string, n *lab.Node) (*browser, error) {
	theirInput, commands, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer theirInput.Close()
	replies, theirOutput, err := os.Pipe()
	if err != nil {
		commands.Close()
		return nil, err
	}
	defer theirOutput.Close()
	cmd := exec.CommandContext(ctx, "ip", "netns", "exec", n.Namespace, chromium,
		"--headless", "--remote-debugging-pipe", "--hide-scrollbars", "--disable-lcd-text", "--disable-gpu", "--disable-dev-shm-usage",
		"--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
		"--no-sandbox", // a lab needs root, as which Chromium does not start otherwise
		"--user-data-dir="+filepath.Join(n.Dir, "chromium"))
	cmd.Env = append(os.Environ(), "HOME="+n.Dir)
	cmd.ExtraFiles = []*os.File{theirInput, theirOutput}
	if err := cmd.Start(); err != nil {
		commands.Close()
		replies.Close()
		return nil, err
	}
	return &browser{cmd: cmd, commands: commands, replies: replies, reader: bufio.NewReader(replies)}, nil
}

// close waits for the browser, which exits at the end of its commands.
func (b *browser) close() {
	b.commands.Close()
	b.cmd.Wait()
	b.replies.Close()
}

// open loads a page, to which all later calls go.
func (b *browser) open(url string) error {
	var target struct{ TargetID string }
	if err := b.call("Target.createTarget", object{"url": url}, &target); err != nil {
		return err
	}
	var attached struct{ SessionID string }
	if err := b.call("Target.attachToTarget", object{"targetId": target.TargetID, "flatten": true}, &attached); err != nil {
		return err
	}
	b.session = attached.SessionID
	screen := object{"width": width, "height": 1000, "deviceScaleFactor": 1, "mobile": false}
	return b.call("Emulation.setDeviceMetricsOverride", screen, &struct{}{})
}

// call sends a command and decodes its result. Each message is JSON, and ends with a zero byte.
func (b *browser) call(method string, params object, result any) error {
	b.lastID++
	command := object{"id": b.lastID, "method": method, "params": params}
	if b.session != "" {
		command["sessionId"] = b.session
	}
	text, err := json.Marshal(command)
	if err != nil {
		return err
	}
	if _, err := b.commands.Write(append(text, 0)); err != nil {
		return fmt.Errorf("send %s to Chromium: %w", method, err)
	}
	var reply struct {
		ID            int // 0 in an event
		Result, Error json.RawMessage
	}
	for reply.ID != b.lastID {
		text, err := b.reader.ReadBytes(0)
		if err != nil {
			return fmt.Errorf("read Chromium's reply to %s: %w", method, err)
		}
		if err := json.Unmarshal(text[:len(text)-1], &reply); err != nil {
			return err
		}
	}
	if reply.Error != nil {
		return fmt.Errorf("%s: %s", method, reply.Error)
	}
	return json.Unmarshal(reply.Result, result)
}
