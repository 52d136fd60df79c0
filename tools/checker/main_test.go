package main

import (
	"strings"
	"testing"
)

func TestUsageErrors(t *testing.T) {
	for args, want := range map[string]string{
		"":                                   "expected -broker",
		"-broker there":                      "expected an IP address",
		"-broker 127.0.0.1 -protocol pigeon": `no protocol "pigeon"`,
		"-broker 127.0.0.1 -subscribers 0":   "a run needs",
		"-broker 127.0.0.1:1":                "refused",
	} {
		if err := run(t.Context(), strings.Fields(args), t.Output()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the arguments %s give %v, want an error with %q", args, err, want)
		}
	}
}
