package bill

// A Month holds the bytes that were counted in one billing month.
type Month struct {
	Name  string `json:"month"` // Name is as in [Day.MonthOf], such as 2026-12.
	Bytes uint64 `json:"bytes"`
}
