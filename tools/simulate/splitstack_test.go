//go:build linux

package simulate

import (
	"context"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine"
	"sheaf/netstack"
)

// A splitStack is the TCP stack in which a gateway ends split connections. Its idle workers would
// keep virtual time from advancing, so they are paused as those of a host are (see runTCP). The
// gateway does not export the stack, and the simulator finds it by reflection.
type splitStack struct {
	tcp    interface{ PauseTCP() (resume func()) }
	mu     *sync.Mutex // While mu is held, the stack cannot begin to close.
	closed *atomic.Bool
}

// field returns a pointer to a field, which may be unexported, of the struct that v refers to.
func field(v reflect.Value, name string) reflect.Value {
	for v.Kind() != reflect.Struct {
		v = v.Elem()
	}
	f := v.FieldByName(name)
	if !f.IsValid() {
		panic(fmt.Sprintf("%v has no field %s: adapt the simulator", v.Type(), name))
	}
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer())
}

// runSplitStack runs the stack of a gateway, which exists once split mode has been turned on.
func runSplitStack(ctx context.Context, g *engine.Gateway, traffic <-chan struct{}) {
	owner := field(reflect.ValueOf(g), "split")
	proxy := owner.Elem().Interface().(interface {
		Started() <-chan struct{}
		HasStarted() bool
	})
	select {
	case <-proxy.Started():
	case <-ctx.Done():
	}
	if proxy.HasStarted() {
		stackOf(owner).run(ctx, traffic)
	}
}

// stackOf returns the stack that owner embeds.
func stackOf(owner reflect.Value) splitStack {
	stack := field(owner, "Stack")
	return splitStack{
		tcp:    field(stack, "ip").Elem().Interface().(interface{ PauseTCP() func() }),
		mu:     field(stack, "mu").Interface().(*sync.Mutex),
		closed: field(stack, "closed").Interface().(*atomic.Bool),
	}
}

// run lets the workers process their queues after each signal on traffic. Once ctx is cancelled it
// polls, because the stack can finish closing only after its workers have been resumed for good.
func (s splitStack) run(ctx context.Context, traffic <-chan struct{}) {
	resume := func() {}
	step := func() (open bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		resume()
		if s.closed.Load() {
			return false
		}
		resume = s.tcp.PauseTCP()
		return true
	}
	for stopping, poll := ctx.Done(), (<-chan time.Time)(nil); step(); {
		// A segment for a socket that is in use right now reaches a worker only after that call.
		time.Sleep(time.Nanosecond)
		if !step() {
			return
		}
		select {
		case <-traffic:
			time.Sleep(time.Nanosecond) // The gateway passes the packets to its stack meanwhile.
		case <-stopping:
			stopping, poll = nil, time.Tick(10*ms)
		case <-poll:
		}
	}
}

// pollStacks runs the stack of a gateway's upstreams. No port sees the packets between that stack and the one
// of split mode, so both are woken at intervals.
func (p *process) pollStacks(ctx context.Context, g *engine.Gateway) {
	polls := make(chan struct{}, 1)
	go stackOf(field(field(reflect.ValueOf(g), "local"), "tlsStack")).run(ctx, polls)
	go func() {
		for sleep(ctx, 20*ms) {
			p.noteTraffic()
			wake(polls)
		}
	}()
}

// runAdoptionStacks runs the stack in which a hub relays, and that with which a site dials in packet mode. No port sees
// their packets either. All stacks are therefore woken at intervals, which are short after any activity.
func (p *process) runAdoptionStacks(ctx context.Context, g *engine.Gateway) {
	owners := []reflect.Value{field(reflect.ValueOf(g), "adoption").Elem()}
	if p.site.router != nil {
		owners = append(owners, field(field(reflect.ValueOf(g), "steering"), "packets").Elem())
	}
	polls := []chan struct{}{p.traffic}
	for _, owner := range owners {
		poll := make(chan struct{}, 1)
		polls = append(polls, poll)
		go func() {
			if stack := owner.Interface().(interface{ AwaitStack() *netstack.Stack }).AwaitStack(); stack != nil {
				stackOf(reflect.ValueOf(&struct{ Stack *netstack.Stack }{stack})).run(ctx, poll)
			}
		}()
	}
	const shortest, longest = 20 * time.Microsecond, 100 * ms
	for pause := shortest; ; {
		select {
		case <-ctx.Done():
			return
		case <-p.activity:
			time.Sleep(shortest)
			pause = shortest
		case <-time.After(pause):
			pause = min(3*pause, longest)
		}
		for _, poll := range polls {
			wake(poll)
		}
	}
}

// noteTraffic signals that the gateway has exchanged packets with its hosts.
func (p *process) noteTraffic() {
	wake(p.traffic)
	wake(p.activity)
}

// noteActivity signals that a socket of the gateway may have received something.
func (s *site) noteActivity() {
	if p := read(s.w, &s.process); p != nil {
		wake(p.activity)
	}
}

// wake puts a token into a channel, unless that has one.
func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
