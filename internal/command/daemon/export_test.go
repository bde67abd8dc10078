package daemon

var (
	FlagValues   = flagValues
	LoadSettings = loadSettings
)
