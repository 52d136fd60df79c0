// Package lifecycle starts tasks in groups, lets them wait, and stops a program in steps that cannot block one another.
package lifecycle

import (
	"context"
	"sync"
)

// A Group is a set of tasks that stop together.
type Group struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// NewGroup returns a group whose tasks outlast the parent context.
func NewGroup(parent context.Context) *Group {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	return &Group{ctx: ctx, cancel: cancel}
}

// Context returns the context of the tasks.
func (g *Group) Context() context.Context { return g.ctx }

// Cancel ends that context, and does not wait.
func (g *Group) Cancel() { g.cancel() }

// Start runs each task in a goroutine of its own.
func (g *Group) Start(tasks ...func(context.Context)) {
	for _, task := range tasks {
		g.running.Go(func() { task(g.ctx) })
	}
}

// Stop ends the tasks' context, and waits for them.
func (g *Group) Stop() {
	g.cancel()
	g.running.Wait()
}

// RunAll runs the tasks concurrently, and waits for them.
func RunAll(ctx context.Context, tasks ...func(context.Context)) {
	g := Group{ctx: ctx}
	g.Start(tasks...)
	g.running.Wait()
}
