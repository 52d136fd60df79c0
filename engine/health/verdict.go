package health

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/advice"
)

// answers collects the verdicts on one question.
type answers struct {
	question status.Question
	list     []status.Verdict
}

// A remedy is a fix. If it has a command, that is for this host, and is printed after the words.
type remedy struct {
	advice.Text
	command advice.Command
}

// fixf returns a remedy that no command follows.
func fixf(format string, args ...any) remedy { return remedy{Text: advice.Textf(format, args...)} }

func plain(words string) remedy { return remedy{Text: advice.Plain(words)} }

// run returns the remedy with the command that follows it.
func (r remedy) run(line string, words ...string) remedy {
	return remedy{r.Text, advice.Here(line, words...)}
}

// hubCommand returns a command for the hub, which may be this gateway.
func hubCommand(isHub bool, line string, words ...string) advice.Command {
	if isHub {
		return advice.Here(line, words...)
	}
	return advice.On("the hub", line, words...)
}

// no adds a problem, and returns it for the caller to complete.
func (a *answers) no(fix remedy, format string, args ...any) *status.Verdict {
	a.list = append(a.list, status.Verdict{
		Question: a.question,
		Answer:   status.AnswerNo,
		Text:     fmt.Sprintf(format, args...),
		Fix:      fix.Words,
		Command:  fix.command.Line,
		Commands: advice.ToStatus[status.Command](fix.Commands),
		Kind:     fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(fix.Kind))),
	})
	return &a.list[len(a.list)-1]
}

// otherwise returns the problems, or the given answer if there are none.
func (a *answers) otherwise(answer status.Answer, format string, args ...any) []status.Verdict {
	if len(a.list) > 0 {
		return a.list
	}
	return []status.Verdict{{Question: a.question, Answer: answer, Text: fmt.Sprintf(format, args...)}}
}

func count[N int | uint64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

func duration(d time.Duration) string {
	if d < 2*time.Minute {
		return fmt.Sprintf("%.0f s", max(d, 0).Seconds())
	}
	return fmt.Sprintf("%.0f min", d.Minutes())
}

// service formats a server, without the port if its protocol has none.
func service(server netip.AddrPort) string {
	if server.Port() == 0 {
		return server.Addr().String()
	}
	return server.String()
}
