package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// A gateway's directory has these files.
const (
	configName  = "sheaf.toml"
	keyName     = "key"
	controlName = "control"
	logName     = "log"
)

// The configurations have the names, addresses and mode of Getting started. They name all files whose default
// could lie outside the sandbox.
const (
	commonConfig = `key = "` + keyName + `"
control = "` + controlName + `"
month_file = "month"
profile = "metered"
`
	hubConfig = commonConfig + `listen = "%v:4747"

[tun]
address = ["10.99.0.1/32"]

[split]

[[peer]]
name = "plant-7"
fingerprint = %q
allowed = ["10.99.0.2/32"]
`
	siteConfig = commonConfig + `
[tun]
address = ["10.99.0.2/32"]

[split]

[[peer]]
name = "hub"
endpoint = "%v:4747"
fingerprint = %q
allowed = ["10.99.0.1/32", "10.2.0.0/24"]
`
)

// startTunnel starts both gateways, and returns the site's once they are connected.
func startTunnel(box *sandboxInit, network *tunNetwork) (*tunGateway, error) {
	hub, err := newTUNGateway("hub", network.hub)
	if err != nil {
		return nil, err
	}
	site, err := newTUNGateway("site", network.site)
	if err != nil {
		return nil, err
	}
	if err := hub.start(box, fmt.Sprintf(hubConfig, hubWAN, site.fingerprint)); err != nil {
		return nil, err
	}
	if err := site.start(box, fmt.Sprintf(siteConfig, hubWAN, hub.fingerprint)); err != nil {
		return nil, err
	}
	for _, g := range []*tunGateway{site, hub} {
		if err := g.await(isSplitting); err != nil {
			return nil, err
		}
	}
	return site, nil
}

// isSplitting reports whether a new connection to the peer would use split mode.
func isSplitting(p *status.Peer) bool { return p.Up && p.Split != nil && p.Split.Active }

// A tunGateway is a process of "sheaf up" in the sandbox.
type tunGateway struct {
	name        string
	host        *sandboxHost
	fingerprint tunnel.Fingerprint
	exit        <-chan int
}

// newTUNGateway creates a gateway's directory and key.
func newTUNGateway(name string, host *sandboxHost) (*tunGateway, error) {
	key, err := tunnel.GenerateKey()
	if err != nil {
		return nil, err
	}
	g := &tunGateway{name: name, host: host, fingerprint: key.Fingerprint()}
	if err := os.Mkdir(g.file("."), 0o700); err != nil {
		return nil, err
	}
	return g, key.Save(g.file(keyName))
}

func (g *tunGateway) file(name string) string { return filepath.Join(runDir, g.name, name) }

// start runs the gateway, and waits until it answers on its control socket.
func (g *tunGateway) start(box *sandboxInit, config string) error {
	if err := os.WriteFile(g.file(configName), []byte(config), 0o600); err != nil {
		return err
	}
	log, err := os.Create(g.file(logName))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(sheafInRun, "up", "-c", g.file(configName))
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")} // The user's proxy and service manager do not apply here.
	cmd.Stdout = log
	cmd.Stderr = log
	err = g.host.Do(func() (err error) {
		g.exit, err = box.StartDaemon(cmd)
		return err
	})
	if err != nil {
		return err
	}
	return g.await(func(*status.Peer) bool { return true })
}

// await waits until the status of the gateway's peer meets a condition.
func (g *tunGateway) await(isReady func(*status.Peer) bool) error {
	deadline := time.After(time.Minute)
	for {
		if peer, err := g.peer(); err == nil && isReady(peer) {
			return nil
		}
		select {
		case code := <-g.exit:
			return g.failure(fmt.Errorf("it has exited with %d", code))
		case <-deadline:
			return g.failure(errors.New("it was not ready within a minute"))
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// failure adds the gateway's log to an error, because the log disappears with the sandbox.
func (g *tunGateway) failure(err error) error {
	log, _ := os.ReadFile(g.file(logName))
	return fmt.Errorf("the %s's gateway: %w; its log follows\n%s", g.name, err, strings.TrimSpace(string(log)))
}

// peer returns what the gateway reports about the other one.
func (g *tunGateway) peer() (*status.Peer, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	status, err := engine.NewClient(g.file(controlName)).Status(ctx)
	if err != nil {
		return nil, err
	}
	if len(status.Peers) != 1 {
		return nil, fmt.Errorf("it has %d peers instead of one", len(status.Peers))
	}
	return &status.Peers[0], nil
}

// bytes returns the figures that "sheaf status" would show.
func (g *tunGateway) bytes() (tunBytes, error) {
	p, err := g.peer()
	if err != nil {
		return tunBytes{}, g.failure(err)
	}
	link := p.Sent.BytesWire + p.Received.BytesWire
	setUp := p.Sent.Link.Handshakes + p.Received.Link.Handshakes
	return tunBytes{without: p.Sent.Bytes + p.Received.Bytes, with: link - min(setUp, link), setUp: setUp}, nil
}
