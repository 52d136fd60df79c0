package engine

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"sheaf/netstack/link"
)

// ErrControl tells that the control socket cannot be opened.
var ErrControl = errors.New("control socket")

// The control socket speaks HTTP, to its owner only: GET /status gives a Status,
// GET /routes the Routes; PUT and DELETE /routes take a Route; GET /ports gives the guests'
// ports, PUT /ports takes a VMPort and DELETE /ports one of which only the name counts;
// POST /ping?peer=NAME gives a Ping.

// listenControl opens the control socket. A socket left behind by a gateway
// that is gone is removed; one that answers is not.
func listenControl(path string) (net.Listener, error) {
	if path == DefaultControl {
		_ = os.Mkdir(filepath.Dir(path), 0o755) // as systemd does for a gateway without root; Listen tells what is wrong
	}
	l, err := link.Listen(path) // of mode 0600 from its first moment, whatever the umask
	switch {
	case errors.Is(err, link.ErrInUse):
		return nil, fmt.Errorf("%w %s: another gateway is running; stop it, or set control to another path", ErrControl, path)
	case errors.Is(err, link.ErrOccupied):
		return nil, fmt.Errorf("%w %s: there is something else at that path", ErrControl, path)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrControl, err)
	}
	return ownListener{l}, nil
}

func (g *Gateway) controlHandler() http.Handler {
	mux := http.NewServeMux()
	answer := func(w http.ResponseWriter, v any) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(v)
	}
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) { answer(w, g.Status()) })
	mux.HandleFunc("GET /routes", func(w http.ResponseWriter, _ *http.Request) { answer(w, g.inspectedRoutes()) })
	mux.HandleFunc("PUT /routes", change(g.AddRoute))
	mux.HandleFunc("DELETE /routes", change(g.DelRoute))
	mux.HandleFunc("GET /ports", func(w http.ResponseWriter, _ *http.Request) {
		ports, err := g.Ports()
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		answer(w, ports)
	})
	mux.HandleFunc("PUT /ports", change(g.AddPort))
	mux.HandleFunc("DELETE /ports", change(func(p VMPort) error { return g.DelPort(p.Name) }))
	mux.HandleFunc("POST /ping", func(w http.ResponseWriter, r *http.Request) {
		ping, err := g.Ping(r.Context(), r.URL.Query().Get("peer"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		answer(w, ping)
	})
	return mux
}

// change returns what takes a request to do something with a thing, whose body is that.
func change[T any](do func(T) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var thing T
		dec := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<12))
		dec.DisallowUnknownFields()
		err := dec.Decode(&thing)
		if err == nil {
			err = do(thing)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
	}
}

// A Client asks a running gateway through its control socket. A request takes 10 s at
// most.
type Client struct {
	path string
	http http.Client
}

// ErrNotRunning tells that no gateway answers at a control socket.
var ErrNotRunning = errors.New("no gateway is running")

// NewClient returns a Client for the socket at path.
func NewClient(path string) *Client {
	return &Client{path: path, http: http.Client{
		Timeout: 10 * time.Second,
		// A Client is never closed, so it keeps no connection.
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			var d net.Dialer
			c, err := d.DialContext(ctx, "unix", path)
			if err != nil {
				return nil, err
			}
			if err := checkControl(c.(*net.UnixConn), path); err != nil {
				c.Close()
				return nil, err
			}
			return c, nil
		}},
	}}
}

// Status asks for the gateway's status.
func (c *Client) Status(ctx context.Context) (s Status, err error) {
	return s, c.do(ctx, http.MethodGet, "/status", nil, &s)
}

// Ping has the round trips to a peer measured, as [Gateway.Ping] does.
func (c *Client) Ping(ctx context.Context, peer string) (p Ping, err error) {
	return p, c.do(ctx, http.MethodPost, "/ping?peer="+url.QueryEscape(peer), nil, &p)
}

// Routes asks for the gateway's routes.
func (c *Client) Routes(ctx context.Context) (r []Route, err error) {
	return r, c.do(ctx, http.MethodGet, "/routes", nil, &r)
}

// AddRoute has a prefix routed to a peer, until the gateway ends or is told to reload.
func (c *Client) AddRoute(ctx context.Context, r Route) error {
	return c.do(ctx, http.MethodPut, "/routes", r, nil)
}

// DelRoute has a prefix routed to no peer any more.
func (c *Client) DelRoute(ctx context.Context, r Route) error {
	return c.do(ctx, http.MethodDelete, "/routes", r, nil)
}

// Ports asks for the guests' ports.
func (c *Client) Ports(ctx context.Context) (p []PortStatus, err error) {
	return p, c.do(ctx, http.MethodGet, "/ports", nil, &p)
}

// AddPort has a guest's port plugged in, until the gateway ends or is told to reload.
func (c *Client) AddPort(ctx context.Context, p VMPort) error {
	return c.do(ctx, http.MethodPut, "/ports", p, nil)
}

// DelPort has a guest's port unplugged.
func (c *Client) DelPort(ctx context.Context, name string) error {
	return c.do(ctx, http.MethodDelete, "/ports", VMPort{Name: name}, nil)
}

func (c *Client) do(ctx context.Context, method, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://gateway"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := c.http.Do(req)
	if err != nil {
		if errors.Is(err, ErrControl) {
			return errors.Unwrap(err)
		}
		if errors.Is(err, os.ErrPermission) {
			return fmt.Errorf("%w %s: only the user that runs the gateway may use it: %w", ErrControl, c.path, os.ErrPermission)
		}
		if os.IsTimeout(err) {
			return fmt.Errorf("%w %s: a gateway is there, and does not answer in time; is it stopped?", ErrControl, c.path)
		}
		return fmt.Errorf("%w at %s (%v)", ErrNotRunning, c.path, errors.Unwrap(err))
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(firstLine(resp.Body))
	}
	if out == nil {
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(out)
}

func firstLine(r io.Reader) string {
	s := bufio.NewScanner(io.LimitReader(r, 1<<12))
	s.Scan()
	return s.Text()
}
