//go:build linux

package simulate

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"

	"sheaf/engine"
	"sheaf/netstack"
)

// A splitStack is the TCP stack in which a gateway ends split connections. Its idle workers would
// keep virtual time from advancing, so they are paused as those of a host are (see runTCP). The
// gateway does not export the stack, and the simulator finds it by reflection.
type splitStack struct {
	tcp    interface{ PauseTCP() (resume func()) }
	queues workQueues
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

// partOf returns a pointer to the field of a gateway that has the given path.
func partOf(g *engine.Gateway, path ...string) reflect.Value {
	v := reflect.ValueOf(g)
	for _, name := range path {
		v = field(v, name)
	}
	return v
}

// workQueues are the queues in which a stack's sockets wait for its TCP workers. gVisor does not export them.
type workQueues []workQueue

type workQueue struct {
	mu   sync.Locker
	head **tcp.Endpoint
}

func workQueuesOf(s *stack.Stack) (all workQueues) {
	dispatcher := field(reflect.ValueOf(s.TransportProtocolInstance(tcp.ProtocolNumber)), "dispatcher")
	for _, worker := range field(dispatcher, "processors").Elem().Seq2() {
		queue := field(worker, "epQ")
		all = append(all, workQueue{field(queue, "mu").Interface().(sync.Locker), field(field(queue, "list"), "head").Interface().(**tcp.Endpoint)})
	}
	return all
}

// haveWork reports whether a socket waits. To ask costs far less than to resume and pause the workers.
func (all workQueues) haveWork() bool {
	return slices.ContainsFunc(all, func(q workQueue) bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return *q.head != nil
	})
}

// runSplitStack runs the stack of a gateway, which exists once split mode has been turned on.
func runSplitStack(ctx context.Context, g *engine.Gateway, traffic <-chan struct{}) {
	if s, ok := awaitSplitStack(ctx, g); ok {
		s.run(ctx, traffic)
	}
}

// awaitSplitStack reports false if the gateway stops without split mode.
func awaitSplitStack(ctx context.Context, g *engine.Gateway) (s splitStack, ok bool) {
	owner := partOf(g, "termination", "hosts")
	terminator := owner.Elem().Interface().(interface {
		Started() <-chan struct{}
		HasStarted() bool
	})
	select {
	case <-terminator.Started():
	case <-ctx.Done():
	}
	if !terminator.HasStarted() {
		return s, false
	}
	return stackOf(field(owner, "stack")), true
}

// stackOf returns the parts of a [netstack.Stack].
func stackOf(outer reflect.Value) splitStack {
	inner := field(outer, "ip").Elem()
	return splitStack{
		tcp:    inner.Interface().(interface{ PauseTCP() func() }),
		queues: workQueuesOf(field(inner, "stack").Elem().Interface().(*stack.Stack)),
		mu:     field(outer, "mu").Interface().(*sync.Mutex),
		closed: field(outer, "closed").Interface().(*atomic.Bool),
	}
}

// run lets the workers process their queues after each signal on traffic. Once ctx is cancelled it
// polls, because the stack can finish closing only after its workers have been resumed for good.
func (s splitStack) run(ctx context.Context, traffic <-chan struct{}) {
	var resume func()
	step := func() (open bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if resume != nil {
			if !s.closed.Load() && !s.queues.haveWork() {
				return true
			}
			resume()
		}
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

// A stackPoller runs the stacks of a gateway that has several. No port sees the packets between them, so it looks for
// work at intervals, which are short after any activity.
type stackPoller struct {
	mu     sync.Mutex
	stacks []polledStack
}

type polledStack struct {
	splitStack
	poll chan<- struct{}
}

// pollStacks runs the stack of a gateway's upstreams, the one in which a hub relays, and the one with which a site
// dials in packet mode. It also wakes the stack of split mode.
func (p *process) pollStacks(ctx context.Context, g *engine.Gateway, hasUpstreams bool) {
	poller, longest := new(stackPoller), 100*ms
	go func() {
		if s, ok := awaitSplitStack(ctx, g); ok {
			poller.watch(s, p.traffic)
		}
	}()
	if hasUpstreams {
		longest = 20 * ms
		go poller.run(ctx, stackOf(field(field(partOf(g, "path", "local"), "tlsStack"), "Stack")))
	}
	if p.site.w.plan.adopts {
		go poller.awaitAndRun(ctx, partOf(g, "adoption").Elem())
	}
	if p.site.w.plan.adopts && p.site.router != nil {
		go poller.awaitAndRun(ctx, field(partOf(g, "path", "steering"), "Packets").Elem())
	}
	go poller.poll(ctx, p.activity, longest)
}

func (p *stackPoller) watch(s splitStack, poll chan<- struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stacks = append(p.stacks, polledStack{s, poll})
}

func (p *stackPoller) run(ctx context.Context, s splitStack) {
	poll := make(chan struct{}, 1)
	p.watch(s, poll)
	s.run(ctx, poll)
}

// awaitAndRun runs a stack that its owner opens on demand.
func (p *stackPoller) awaitAndRun(ctx context.Context, owner reflect.Value) {
	if s := owner.Interface().(interface{ AwaitStack() *netstack.Stack }).AwaitStack(); s != nil {
		p.run(ctx, stackOf(reflect.ValueOf(s)))
	}
}

func (p *stackPoller) poll(ctx context.Context, activity <-chan struct{}, longest time.Duration) {
	const shortest = 20 * time.Microsecond
	timer := time.NewTimer(shortest)
	defer timer.Stop()
	for pause := shortest; ; timer.Reset(pause) {
		select {
		case <-ctx.Done():
			return
		case <-activity:
			time.Sleep(shortest)
			pause = shortest
		case <-timer.C:
			pause = min(3*pause, longest)
		}
		if p.wakeBusyStacks() {
			pause = shortest
		}
	}
}

// wakeBusyStacks wakes the stacks that have work or are closing, and reports whether one has work.
func (p *stackPoller) wakeBusyStacks() (hasWork bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.stacks {
		switch {
		case s.closed.Load():
			wake(s.poll)
		case s.queues.haveWork():
			wake(s.poll)
			hasWork = true
		}
	}
	return hasWork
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
