package fault

// ErrUnstorableText is returned by stores for text that PostgreSQL cannot store. Package wire
// replaces its code in APIs whose validation error has another name.
var ErrUnstorableText = New("ValidationException",
	"The request contains invalid UTF-8 or the character U+0000, which cannot be stored.")
