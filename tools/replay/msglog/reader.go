package msglog

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	maxLine       = 16 << 20  // maxLine excludes the line ending.
	maxTopic      = 1<<16 - 1 // MQTT 3.1.1 section 1.5.3
	maxClientName = 256
	maxClients    = 1 << 16
	maxSeconds    = 1<<32 - 1 // A pcap file cannot hold a later time.
	// maxStepBack tolerates clock adjustments. An unsorted log would replay as one burst,
	// which overstates the savings.
	maxStepBack = 2 * time.Second
)

// A Message is one line of a log.
type Message struct {
	Time    time.Time
	Client  string // Client is empty if the log does not name the publisher.
	Topic   string
	Payload []byte // Payload is owned by the caller.
	QoS     uint8
}

// A Reader reads the messages of a log. The first line decides whether the log is JSON.
type Reader struct {
	lines    *bufio.Scanner
	line     int
	rate     float64
	parse    func(line []byte) (Message, error)
	messages uint64
	clients  map[string]bool
	latest   time.Time
}

// NewReader returns a Reader of UTF-8 text, or of UTF-16 with a byte order mark. A positive
// rate, in messages per second, replaces the log's times. A log without times requires it.
func NewReader(r io.Reader, rate float64) *Reader {
	lines := bufio.NewScanner(decodeText(r))
	lines.Buffer(nil, maxLine+len("\r\n"))
	return &Reader{lines: lines, rate: rate, clients: make(map[string]bool)}
}

func decodeText(r io.Reader) io.Reader {
	return transform.NewReader(r, encoding.BOMOverride(transform.Nop))
}

// IsJSON reports whether a file that begins with head is in one of the JSON formats.
func IsJSON(head []byte) bool {
	text, _ := io.ReadAll(decodeText(bytes.NewReader(head))) // Invalid text is replaced.
	return isObject(text)
}

// isObject distinguishes a JSON object from a topic that begins with a brace.
func isObject(text []byte) bool {
	rest, ok := bytes.CutPrefix(bytes.TrimSpace(text), []byte("{"))
	rest = bytes.TrimSpace(rest)
	return ok && (len(rest) == 0 || rest[0] == '"')
}

// Counts returns how many messages and distinct clients have been read.
func (r *Reader) Counts() (messages, clients uint64) { return r.messages, uint64(len(r.clients)) }

var errLongLine = fmt.Errorf("longer than %d MiB", maxLine>>20)

// Next returns the next message, or io.EOF. Times never decrease. Any other error names the line.
func (r *Reader) Next() (Message, error) {
	line, err := r.nextLine()
	if errors.Is(err, io.EOF) {
		return Message{}, err
	}
	var m Message
	if err == nil {
		m, err = r.message(line)
	}
	if err != nil {
		return Message{}, fmt.Errorf("line %d: %w", r.line, err)
	}
	r.messages++
	r.clients[m.Client], r.latest = true, m.Time
	return m, nil
}

// nextLine returns the next line that is not blank. It is borrowed until the next call.
func (r *Reader) nextLine() ([]byte, error) {
	for {
		r.line++
		more := r.lines.Scan()
		switch line, err := r.lines.Bytes(), r.lines.Err(); {
		case len(line) > maxLine || errors.Is(err, bufio.ErrTooLong):
			return nil, errLongLine
		case err != nil:
			return nil, fmt.Errorf("the file is damaged: %w", err)
		case !more:
			return nil, io.EOF
		case len(bytes.TrimSpace(line)) > 0:
			return line, nil
		}
	}
}

func (r *Reader) message(line []byte) (Message, error) {
	if r.parse == nil {
		if r.parse = parseVerbose; isObject(line) {
			r.parse = parseJSON
		}
	}
	m, err := r.parse(line)
	switch {
	case err != nil:
		return m, err
	case len(m.Topic) > maxTopic:
		return m, fmt.Errorf("the topic has %d bytes; the limit is %d", len(m.Topic), maxTopic)
	case len(m.Client) > maxClientName:
		return m, fmt.Errorf("the client name has %d bytes; the limit is %d", len(m.Client), maxClientName)
	case len(r.clients) == maxClients && !r.clients[m.Client]:
		return m, fmt.Errorf("more than %d clients", maxClients)
	}
	m.Time, err = r.sendTime(m.Time)
	return m, err
}

// sendTime returns when to replay the next message, given its logged time or zero.
func (r *Reader) sendTime(logged time.Time) (time.Time, error) {
	switch back := r.latest.Sub(logged); {
	case r.rate > 0:
		return fromSeconds(float64(r.messages) / r.rate)
	case logged.IsZero():
		return logged, errors.New(`no time: expected "t" or "tst", or a message rate`)
	case back > maxStepBack:
		return logged, fmt.Errorf("the time goes back by %v; sort the log by time", back)
	case back > 0:
		return r.latest, nil
	}
	return logged, nil
}

// parseVerbose parses a line of "mosquitto_sub -v". The topic ends at the first space.
func parseVerbose(line []byte) (Message, error) {
	if isObject(line) {
		return Message{}, errors.New("found JSON, but the first line was a topic and a payload")
	}
	topic, payload, ok := strings.Cut(strings.TrimRight(string(line), "\r"), " ")
	if !ok || topic == "" || strings.Contains(payload, "\r") || !utf8.ValidString(topic) || strings.ContainsFunc(topic, unicode.IsControl) {
		return Message{}, fmt.Errorf("expected a topic, a space, a payload and a line feed; for binary or multi-line payloads, %s", recordHex)
	}
	if payload == "(null)" { // This is how mosquitto_sub prints an empty payload.
		payload = ""
	}
	return Message{Topic: topic, Payload: []byte(payload)}, nil
}
