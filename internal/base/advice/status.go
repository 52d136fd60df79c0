package advice

// A statusCommand is a [Command] as package status has it.
type statusCommand interface {
	~struct {
		On   string `json:"on,omitempty"`
		Line string `json:"line"`
	}
}

// ToStatus returns commands as a field of a status, which is nil if there are none.
func ToStatus[C statusCommand](commands []Command) *[]C {
	if len(commands) == 0 {
		return nil
	}
	var list []C
	for _, c := range commands {
		list = append(list, C(c))
	}
	return &list
}

// FromStatus returns a message of a status with the commands that its field lists.
func FromStatus[C statusCommand](words string, list *[]C) Text {
	t := Plain(words)
	if list == nil {
		return t
	}
	for _, c := range *list {
		t.Commands = append(t.Commands, Command(c))
	}
	return t
}
