package operation

// Optional returns nil for an empty string, so that answers and events omit the member.
func Optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// Each converts the items of a list for an answer. The result is never nil, because AWS sends empty lists as empty elements.
func Each[T, U any](items []T, render func(T) U) []U {
	out := make([]U, len(items))
	for i := range items {
		out[i] = render(items[i])
	}
	return out
}
