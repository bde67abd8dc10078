package cli

import (
	"fmt"
	"io"
	"log/slog"
)

// LogFlags configure the log of a daemon. The zero value has the defaults.
type LogFlags struct {
	LogFormat string  `group:"log" help:"The log format: text, or json for one object per line." enum:"text,json" default:"text" placeholder:"FORMAT"`
	LogLevel  *string `group:"log" help:"The minimum log level: debug, info, warn or error." enum:"debug,info,warn,error" absent:"info, or warn when progress is shown on a terminal" placeholder:"LEVEL"`
}

var logLevels = map[string]slog.Level{"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError}

// Logger returns the log. level applies without --log-level.
func (f LogFlags) Logger(out io.Writer, level slog.Leveler) *slog.Logger {
	if f.LogLevel != nil {
		level = logLevels[*f.LogLevel]
	}
	if f.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(out, &slog.HandlerOptions{Level: level, ReplaceAttr: asInText}))
	}
	return slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: level}))
}

// asInText formats durations and composite values as the text format does. Their JSON would have nanoseconds, and members that String hides.
func asInText(_ []string, a slog.Attr) slog.Attr {
	if kind := a.Value.Kind(); kind == slog.KindAny || kind == slog.KindDuration {
		return slog.String(a.Key, fmt.Sprintf("%+v", a.Value.Any()))
	}
	return a
}

// Reporting returns the log and the progress of a start. With the text format, a terminal shows the progress in its last line.
func (f LogFlags) Reporting(stderr io.Writer) (*slog.Logger, *Progress) {
	if IsTerminal(stderr) && f.LogFormat != "json" {
		line := &statusLine{terminal: stderr}
		return f.Logger(line, slog.LevelWarn), line.progress()
	}
	log := f.Logger(stderr, slog.LevelInfo)
	return log, Logged(log)
}

// ErrorOutput returns the writer for the error that ends a daemon. With the format json, the error and its hint are records of the log.
func (f LogFlags) ErrorOutput(stderr io.Writer) io.Writer {
	if f.LogFormat != "json" {
		return stderr
	}
	return slog.NewLogLogger(f.Logger(stderr, slog.LevelError).Handler(), slog.LevelError).Writer()
}

// Args returns the flags that give an HSM the same log.
func (f LogFlags) Args() (args []string) {
	if f.LogFormat == "json" {
		args = append(args, "--log-format=json")
	}
	if f.LogLevel != nil {
		args = append(args, "--log-level="+*f.LogLevel)
	}
	return args
}
