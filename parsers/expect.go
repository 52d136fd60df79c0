package parsers

import "sheaf/parsers/ip"

// Expect shows a flow that has had no payload yet the first payload of its reverse direction, which is borrowed
// for the call. If the ports suggest no protocol, the flow then expects that of the request. A server's replies,
// such as MQTT's CONNACK and PUBACK, are often too short to be recognised by themselves. Later calls do nothing.
func (st *Stream) Expect(reg *Registry, key *FlowKey, request []byte) {
	if st.probes > 0 || reg.port(key, st.inner) != (port{}) {
		return
	}
	st.port.id = reg.strong(request, key.Proto == ip.UDP)
	st.probes = 1
}
