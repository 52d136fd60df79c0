package msglog

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// recordHex is the advice for payloads that mosquitto_sub's standard formats damage.
const recordHex = `record with mosquitto_sub -F '{"t":%U,"topic":"%t","hex":"%x"}'`

// A record has the fields of both JSON formats. Unknown fields are ignored.
type record struct {
	Topic string `json:"topic"`
	QoS   uint8  `json:"qos"`

	// These are the fields of the feed format.
	Time   json.RawMessage `json:"t"`
	Client string          `json:"dev"`
	Base64 *string         `json:"b64"`
	Hex    *string         `json:"hex"`

	// These are the fields of mosquitto_sub.
	Timestamp  json.RawMessage `json:"tst"`
	Payload    json.RawMessage `json:"payload"`
	PayloadLen *int            `json:"payloadlen"`
}

func parseJSON(line []byte) (Message, error) {
	var r record
	var mistyped *json.UnmarshalTypeError
	err := json.Unmarshal(line, &r)
	switch {
	case errors.As(err, &mistyped) && mistyped.Field != "":
		return Message{}, fmt.Errorf("%q cannot be a JSON %.40s", mistyped.Field, mistyped.Value)
	case mistyped != nil:
		return Message{}, fmt.Errorf("expected one JSON object per line, not a JSON %.40s", mistyped.Value)
	case err != nil:
		return Message{}, fmt.Errorf("expected one JSON object per line: %w", err)
	case r.Topic == "":
		return Message{}, errors.New(`"topic" is missing or empty`)
	case r.QoS > 2:
		return Message{}, fmt.Errorf(`"qos" is %d: expected 0, 1 or 2`, r.QoS)
	}
	m := Message{Client: r.Client, Topic: r.Topic, QoS: r.QoS}
	if m.Payload, err = r.payload(); err != nil {
		return m, fmt.Errorf("bad payload: %w", err)
	}
	if r.Time == nil {
		r.Time = r.Timestamp
	}
	if r.Time != nil {
		m.Time, err = parseTime(strings.Trim(string(r.Time), `"`))
	}
	return m, err
}

func (r *record) payload() ([]byte, error) {
	switch {
	case r.Base64 != nil:
		return base64.RawStdEncoding.DecodeString(strings.TrimRight(*r.Base64, "=\r\n"))
	case r.Hex != nil:
		return hex.DecodeString(*r.Hex)
	case r.Payload == nil:
		return nil, errors.New(`expected "payload", "b64" or "hex"`)
	}
	var text string
	switch err := json.Unmarshal(r.Payload, &text); {
	case err == nil && (r.PayloadLen == nil || *r.PayloadLen == len(text)):
		return []byte(text), nil
	case err != nil: // The format %J embeds a JSON payload without quoting it.
		return r.Payload, nil
	}
	return nil, fmt.Errorf(`it has %d bytes, but "payloadlen" is %d; for binary payloads, %s`, len(text), *r.PayloadLen, recordHex)
}

// timeLayouts lists the accepted forms of ISO 8601. Some versions of mosquitto 2.0 print both
// a Z and an offset, which parseTime removes first.
var timeLayouts = []string{"2006-01-02T15:04:05Z0700", time.RFC3339, "2006-01-02T15:04:05"}

var timeSpelling = strings.NewReplacer("Z+", "+", "Z-", "-", " ", "T")

func parseTime(text string) (time.Time, error) {
	if seconds, err := strconv.ParseFloat(text, 64); err == nil {
		return fromSeconds(seconds)
	}
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, timeSpelling.Replace(text)); err == nil && t.Unix() >= 0 && t.Unix() <= maxSeconds {
			return t.UTC(), nil
		}
	}
	return time.Time{}, fmt.Errorf("bad time %.40q: expected seconds, or an ISO 8601 time between 1970 and 2106", text)
}

func fromSeconds(seconds float64) (time.Time, error) {
	if !(seconds >= 0 && seconds <= maxSeconds) {
		return time.Time{}, fmt.Errorf("bad time %g: expected 0 to %d seconds", seconds, uint32(maxSeconds))
	}
	return time.UnixMicro(int64(math.Round(seconds * 1e6))).UTC(), nil
}
