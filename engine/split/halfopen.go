package split

import (
	"maps"
	"slices"

	"sheaf/engine/split/conncore"
	"sheaf/engine/split/stream"
)

// A halfOpenTable holds the lost connections whose hosts have not answered the resetter. Its addresses are
// those that the hosts at this end use. The peer's lock guards it, and the zero value is empty.
type halfOpenTable struct {
	keys map[conncore.ServerPath]map[stream.Key]bool
	// size is the number of keys. Past maxLost, further ones are only reset in the background.
	size int
	// resets has the paths whose connections are being reset. Each channel is closed afterwards.
	resets map[conncore.ServerPath]chan struct{}
}

// inboundPath returns the path of a connection whose server is at this end.
func inboundPath(key stream.Key) conncore.ServerPath {
	return conncore.ServerPath{Client: key.Remote.Addr(), Server: key.Local}
}

func (t *halfOpenTable) add(key stream.Key) {
	path := inboundPath(key)
	if t.size >= maxLost || t.keys[path][key] {
		return
	}
	if t.keys == nil {
		t.keys = make(map[conncore.ServerPath]map[stream.Key]bool)
	}
	if t.keys[path] == nil {
		t.keys[path] = make(map[stream.Key]bool)
	}
	t.keys[path][key] = true
	t.size++
}

func (t *halfOpenTable) remove(key stream.Key) {
	path := inboundPath(key)
	if !t.keys[path][key] {
		return
	}
	delete(t.keys[path], key)
	t.size--
	if len(t.keys[path]) == 0 {
		delete(t.keys, path)
	}
}

// clear forgets the connections. Resets that have begun go on.
func (t *halfOpenTable) clear() {
	t.keys = nil
	t.size = 0
}

// beginReset removes and returns a path's connections. If there are any, the caller must reset them and
// call endReset. The channel is that of the path's reset, which an earlier caller may have begun, or nil.
func (t *halfOpenTable) beginReset(path conncore.ServerPath) (keys []stream.Key, done <-chan struct{}) {
	if t.resets[path] != nil || t.keys[path] == nil {
		return nil, t.resets[path]
	}
	keys = slices.Collect(maps.Keys(t.keys[path]))
	delete(t.keys, path)
	t.size -= len(keys)
	if t.resets == nil {
		t.resets = make(map[conncore.ServerPath]chan struct{})
	}
	t.resets[path] = make(chan struct{})
	return keys, t.resets[path]
}

func (t *halfOpenTable) endReset(path conncore.ServerPath) {
	close(t.resets[path])
	delete(t.resets, path)
}
