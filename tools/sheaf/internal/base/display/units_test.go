package display

import (
	"testing"
	"time"
)

func TestLasting(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Second: "0 s", 59*time.Second + 999*time.Millisecond: "59 s", time.Minute: "1 min 0 s",
		time.Hour + 2*time.Minute + 3*time.Second: "1 h 2 min", 49 * time.Hour: "2 d 1 h",
	} {
		if got := Duration(d); got != want {
			t.Errorf("%v: %s, want %s", d, got, want)
		}
	}
}

func TestAmounts(t *testing.T) {
	for _, test := range []struct{ got, want string }{
		{Number(0), "0"}, {Number(999), "999"}, {Number(1000), "1,000"}, {Number(12345678), "12,345,678"},
		{Count(1, "file"), "1 file"}, {Count(2, "file"), "2 files"},
		{Size(0), "0 B"}, {Size(999.4), "999 B"}, {Size(999.5), "1.0 kB"}, {Size(1e6), "1.0 MB"}, {Size(999_949), "999.9 kB"}, {Size(999_950), "1.0 MB"}, {Size(5e15), "5000.0 TB"},
		{Average(1, 0), "-"}, {Average(1, 3), "0.33 B"}, {Average(9.996, 1), "10.0 B"}, {Average(5000, 1), "5.0 kB"},
		{Ratio(1049, 1000), "the same"}, {Ratio(1000, 1049), "the same"}, {Ratio(105, 100), "1.1x less"}, {Ratio(100, 105), "1.1x more"},
		{Ratio(0, 1), "-"}, {Ratio(1, 0), "-"}, {Ratio(100, 100.2), "the same"}, {Ratio(380, 10), "38x less"}, {Ratio(15, 10), "1.5x less"}, {Ratio(10, 33), "3.3x more"},
		{Escape("a\x00\x1b[2J\u202eö\xff\x7f"), `a\x00\x1b[2J\u202eö\xff\u007f`},
		{Shorten("plant/4/alarms", 14), "plant/4/alarms"}, {Shorten("plant/4/alarms", 9), "plan…arms"}, {Shorten("ööööö", 3), "ö…ö"},
		{Shorten("温度/工場/四号機", 16), "温度/工場/四号機"}, {Shorten("温度/工場/四号機", 10), "温度…号機"}, {Shorten("e\u0301e\u0301e\u0301e\u0301", 3), "e\u0301…e\u0301"},
		{OrList([]string{"a"}), "a"}, {OrList([]string{"a", "b", "c"}), "a, b or c"}, {OrList(nil), ""},
		{Reasons(map[string]uint64{"not IP": 2, "unsupported link type 10 (FDDI)": 1000}), "1,000 unsupported link type 10 (FDDI); 2 not IP"},
		{Counts(map[string]uint64{"a": 1, "b": 2000, "c": 0, "d": 1}), "b 2,000, a 1, d 1"}, {Counts(nil), "-"},
	} {
		if test.got != test.want {
			t.Errorf("%q, want %q", test.got, test.want)
		}
	}
}
