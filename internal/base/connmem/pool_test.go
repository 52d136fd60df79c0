package connmem

import "testing"

func TestStreamsAreRefusedFirst(t *testing.T) {
	var p Pool
	p.SetLimit(3200)
	if p.ReserveStream(4501) || !p.ReserveStream(4500) || p.Used() != 3000 {
		t.Fatalf("streams use %d bytes", p.Used())
	}
	if p.Reserve(151) || !p.Reserve(150) || p.Spare() != 50 {
		t.Fatalf("connections use %d bytes, and buffers get %d", p.Used(), p.Spare())
	}
	p.Release(4650)
	if p.Used() != 0 {
		t.Errorf("%d bytes are left", p.Used())
	}
}

func TestBuffersLeaveRoomForConnections(t *testing.T) {
	var p Pool
	p.SetLimit(3200)
	p.Reserve(1800)
	p.Charge(p.Spare())
	if p.Used() != 2200 || p.Spare() != 0 || p.StreamRoom() != 1200 {
		t.Errorf("%d bytes are used, buffers get %d more and streams %d", p.Used(), p.Spare(), p.StreamRoom())
	}
}
