package beat

import "slices"

// maxPartials bounds the unfinished messages of one direction that are told apart.
const maxPartials = 32

// A route is where the frames of one AMQP message travel. AMQP 0-9-1 has no handles.
type route struct {
	channel uint16
	handle  uint32
}

// A partial is a message whose first frame has come, and whose last one has not.
type partial struct {
	route
	// missing counts the bytes of an AMQP 0-9-1 body that are still to come. It is 0 before the content header.
	missing uint64
}

// partials lists the unfinished messages of one direction, whose frames may be interleaved. The zero value is empty.
type partials struct {
	list []partial
	// isUnsure is set for good once a message could not be read or listed. The direction then never counts as between
	// messages, so its beats cross. Its units are still cut, because the other gateway may go on removing beats.
	isUnsure bool
}

// any reports whether a message may be unfinished.
func (p *partials) any() bool { return p.isUnsure || len(p.list) > 0 }

// add lists a message whose route has none.
func (p *partials) add(m partial) {
	if len(p.list) == maxPartials {
		p.isUnsure = true
		return
	}
	p.list = append(p.list, m)
}

// take removes a route's message and returns it. The result is zero if there is none.
func (p *partials) take(r route) partial {
	i := slices.IndexFunc(p.list, func(m partial) bool { return m.route == r })
	if i < 0 {
		return partial{}
	}

	m := p.list[i]
	p.list = slices.Delete(p.list, i, i+1)
	return m
}

// dropChannel removes all messages of a channel.
func (p *partials) dropChannel(channel uint16) {
	p.list = slices.DeleteFunc(p.list, func(m partial) bool { return m.channel == channel })
}
