package amqp

import "sheaf/parsers"

// A Name identifies a message type: a method, or another kind of frame.
type Name uint8

// These name the frames that are not known methods. A content header or body that follows its method gets the
// method's name instead.
const (
	ProtocolHeader Name = iota + 1
	Heartbeat
	Method // an unknown method, or one whose number has not arrived yet
	ContentHeader
	ContentBody
)

// The methods.
const (
	ConnectionStart Name = iota + ContentBody + 1
	ConnectionStartOK
	ConnectionSecure
	ConnectionSecureOK
	ConnectionTune
	ConnectionTuneOK
	ConnectionOpen
	ConnectionOpenOK
	ConnectionClose
	ConnectionCloseOK
	ConnectionBlocked
	ConnectionUnblocked
	ConnectionUpdateSecret
	ConnectionUpdateSecretOK
	ChannelOpen
	ChannelOpenOK
	ChannelFlow
	ChannelFlowOK
	ChannelClose
	ChannelCloseOK
	AccessRequest
	AccessRequestOK
	ExchangeDeclare
	ExchangeDeclareOK
	ExchangeDelete
	ExchangeDeleteOK
	ExchangeBind
	ExchangeBindOK
	ExchangeUnbind
	ExchangeUnbindOK
	QueueDeclare
	QueueDeclareOK
	QueueBind
	QueueBindOK
	QueuePurge
	QueuePurgeOK
	QueueDelete
	QueueDeleteOK
	QueueUnbind
	QueueUnbindOK
	BasicQos
	BasicQosOK
	BasicConsume
	BasicConsumeOK
	BasicCancel
	BasicCancelOK
	BasicPublish
	BasicReturn
	BasicDeliver
	BasicGet
	BasicGetOK
	BasicGetEmpty
	BasicAck
	BasicReject
	BasicRecoverAsync
	BasicRecover
	BasicRecoverOK
	BasicNack
	ConfirmSelect
	ConfirmSelectOK
	TxSelect
	TxSelectOK
	TxCommit
	TxCommitOK
	TxRollback
	TxRollbackOK

	numNames
)

var names = func() (list [numNames]string) {
	copy(list[:], []string{
		ProtocolHeader: "protocol-header", Heartbeat: "heartbeat", Method: "method",
		ContentHeader: "content-header", ContentBody: "content-body",
	})
	for i := range methods {
		list[methods[i].name] = methods[i].text
	}
	return list
}()

// String returns the name as the specification writes it: "basic.deliver".
func (n Name) String() string {
	if n >= numNames {
		return ""
	}
	return names[n]
}

// HasContent reports whether a content header and body follow the method.
func (n Name) HasContent() bool {
	return n == BasicPublish || n == BasicDeliver || n == BasicReturn || n == BasicGetOK
}

// classes gives each message type's batching class.
var classes = func() (list [numNames]parsers.Class) {
	list[ProtocolHeader] = parsers.ClassUrgent
	list[Heartbeat] = parsers.ClassHeartbeat
	for n := ConnectionStart; n <= ChannelOpenOK; n++ {
		list[n] = parsers.ClassUrgent
	}
	for _, n := range [...]Name{BasicAck, BasicNack, BasicReject} {
		list[n] = parsers.ClassAck
	}
	return list
}()

// These select the per-flow counter from which the codec predicts a field. Each counter keeps a number and a text
// independently.
const (
	counterDelivery = 0 // delivery tags, which increase by one per delivery on a channel
	counterConsumer = 1 // the consumer tag as text, and the size of its frame as the number
	counterAck      = 2 // delivery tags that are acknowledged
	counterChannel  = 3
)

// Protocol describes AMQP 0-9-1 to a Registry. Port 5671, AMQP over TLS, applies only to decrypted records.
func Protocol() parsers.Protocol {
	return parsers.Protocol{
		Name:         "amqp",
		Ports:        []uint16{5672},
		SecurePorts:  []uint16{5671},
		MessageNames: names[:],
		Logins:       parsers.Logins{Has: parsers.LoginTypes(loginMethods...), Read: readLogin},
		Probe:        Probe,
		New:          func(id parsers.ProtocolID) parsers.Scanner { return NewScanner(id) },
	}
}
