package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"keyward/internal/base/usertext"
	"keyward/internal/installation"
	"keyward/internal/storage/bucket"
)

// DataVariable is the variable that names the data folder if --data is not given.
const DataVariable = "KEYWARD_DATA"

// DataDir returns the data directory for a value of --data.
func (e Env) DataDir(flag string) string {
	return cmp.Or(flag, e.Getenv(DataVariable), installation.DefaultData)
}

// Retyped repairs pasted arguments. It removes the carriage returns of scripts saved on Windows, and restores the hyphens and spaces
// that web pages replace.
func Retyped(args []string) (typed []string) {
	for _, arg := range args {
		if arg == "" { // otherwise the next argument would take its place
			typed = append(typed, arg)
		}
		for _, word := range strings.FieldsFunc(arg, func(r rune) bool { return r == '\r' || r == '\u00a0' }) {
			typed = append(typed, usertext.Option(word))
		}
	}
	return typed
}

// ReadValues normalizes the values of all flags and arguments as package usertext does. It must run
// before the parser applies the command line, so that validation sees the normalized values.
func ReadValues(parsed *kong.Context) error {
	for _, path := range parsed.Path {
		if path.Positional == nil || path.Parent.Passthrough { // such commands read their own arguments
			continue
		}
		if err := ReadValue(path.Positional, parsed.Value(path)); err != nil {
			return fmt.Errorf("%s: %w", path.Positional.Summary(), err)
		}
	}

	for _, flag := range parsed.Flags() {
		source, value := "--"+flag.Name, flag.Target
		if IsTyped(parsed, flag) {
			value = parsed.Value(&kong.Path{Flag: flag})
		} else if len(flag.Envs) > 0 {
			source = flag.Envs[0]
		}

		if err := ReadValue(flag.Value, value); err != nil {
			return fmt.Errorf("%s: %w", source, err)
		}
	}
	return nil
}

// ReadDataVariable makes env return KEYWARD_DATA in the same form as --data. An invalid value is
// an error only if the command would use it.
func ReadDataVariable(parsed *kong.Context, env *Env) error {
	flag := FlagNamed(parsed.Flags(), "data")
	isUsed := parsed.Selected().Passthrough || flag != nil && flag.Target.IsZero()

	data, err := ReadPath(env.Getenv(DataVariable))
	if err != nil && isUsed {
		return fmt.Errorf("%s: %w", DataVariable, err)
	}
	*env = env.With(DataVariable, data)
	return nil
}

// IsTyped reports whether a flag is on the command line.
func IsTyped(parsed *kong.Context, flag *kong.Flag) bool {
	return slices.ContainsFunc(parsed.Path, func(p *kong.Path) bool { return p.Flag == flag })
}

// FlagNamed returns the flag with a name, or nil.
func FlagNamed(flags []*kong.Flag, name string) *kong.Flag {
	for _, flag := range flags {
		if flag.Name == name {
			return flag
		}
	}
	return nil
}

// ReadValue normalizes a value of a flag or an argument in place.
func ReadValue(v *kong.Value, value reflect.Value) error {
	if IsList(v) && value.Len() > 0 {
		items := usertext.List(strings.Join(value.Interface().([]string), ","))
		value.Set(reflect.ValueOf(items))
	}

	return readTexts(value, func(text string) (string, error) { return ReadText(v, text) })
}

// readTexts replaces each string in a value with the result of read.
func readTexts(value reflect.Value, read func(string) (string, error)) error {
	switch value.Kind() {
	case reflect.Pointer:
		return readTexts(value.Elem(), read)
	case reflect.Slice:
		for _, item := range value.Seq2() {
			if err := readTexts(item, read); err != nil {
				return err
			}
		}
	case reflect.String:
		text, err := read(value.String())
		if err != nil {
			return err
		}
		value.SetString(text)
	}
	return nil
}

// ReadText normalizes one text of a flag or an argument. The placeholder selects the kind of value.
func ReadText(v *kong.Value, text string) (string, error) {
	is := func(placeholders ...string) bool { return slices.Contains(placeholders, v.Tag.PlaceHolder) }

	switch {
	case is("NAME", "ID|NAME", "NAME=VALUE", "COMMAND"): // may contain any character
		return text, nil
	case v.Name == "database", is("PATH|URL") && strings.Contains(text, "://"):
		return text, nil // package postgres reads it
	case v.Name == "account", is("ACCOUNT"):
		return usertext.Account(text)
	case v.Tag.Has("s3"):
		return ReadBackupPath(text)
	case is("DIR", "FILE", "PATH", "PATH|URL"):
		return ReadPath(text)
	default:
		return usertext.Value(text)
	}
}

// ReadDuration is the kong.Mapper of durations.
func ReadDuration(c *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := c.Scan.PopValueInto("duration", &text); err != nil {
		return err
	}
	span, err := usertext.Duration(text)
	target.SetInt(int64(span))
	return err
}

// forShell matches Windows paths, and paths with backslashes that only a shell removes.
var forShell = regexp.MustCompile(`\\[^A-Za-z0-9]|^[A-Za-z]:[\\/]`)

// ReadPath returns the path that a flag or variable means. Shells replace ~ only at the beginning of a word, and configuration files never do.
// A file that has exactly the given name is used, because earlier releases created folders with such names.
func ReadPath(given string) (string, error) {
	if given == "" || Exists(given) {
		return given, nil
	}
	path, err := usertext.Value(given)
	if err != nil {
		return "", err
	}
	first, rest, _ := strings.Cut(path, "/")
	switch {
	case first == "~":
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("the path begins with ~, and the home directory is unknown: %w", err)
		}
		return filepath.Join(home, rest), nil
	case first != "" && strings.ContainsAny(first[:1], "~$%"):
		return "", fmt.Errorf("the path begins with %s, which is not expanded here: specify the full path, or prefix "+
			"it with ./ to use the name literally", first[:1])
	case strings.Contains(path, "://"):
		return "", errors.New("the value is a URL: specify a file or directory path")
	case forShell.MatchString(path):
		return "", errors.New("the path contains backslashes: specify it without escapes, such as /srv/my data")
	}
	return path, nil
}

// ReadBackupPath is ReadPath for a flag that also accepts an S3 URL.
func ReadBackupPath(given string) (string, error) {
	if url, err := usertext.Value(given); err == nil && bucket.IsURL(url) {
		return url, nil
	}
	if err := RejectOtherURL(given); err != nil {
		return "", err
	}
	return ReadPath(given)
}

// RejectOtherURL explains a bucket's address as its provider shows it. The error omits the URL, which
// may be presigned.
func RejectOtherURL(given string) error {
	if !strings.Contains(given, "://") || bucket.IsURL(given) || Exists(given) {
		return nil
	}
	return errors.New("the only supported URL is s3://BUCKET/PREFIX; " +
		"put the server's https:// address in the --s3-config file, as AWS_ENDPOINT_URL")
}

// Exists reports whether there is a file, directory or link at path.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// SameFile reports whether both paths lead to one file or folder.
func SameFile(a, b string) bool {
	first, err := os.Stat(a)
	second, missing := os.Stat(b)
	return err == nil && missing == nil && os.SameFile(first, second)
}

// CommandPath returns a command's words, such as "admin seal add".
func CommandPath(command *kong.Node) string {
	if command.Parent == nil {
		return ""
	}
	return strings.TrimSpace(CommandPath(command.Parent) + " " + command.Name)
}

// VariableOf returns the name of a flag's environment variable, or "".
func VariableOf(v *kong.Value) string { return cmp.Or(v.Tag.Get("env"), v.Tag.Get("variable")) }

// DevDirPrefix begins the name of the data directory of "dev".
const DevDirPrefix = "keyward-dev.tmp-"

// WithoutDevDir unsets KEYWARD_DATA if it comes from the output of "dev". Commands that create
// an installation call it, because lasting keys do not belong in a temporary directory.
func (e Env) WithoutDevDir() Env {
	if strings.HasPrefix(filepath.Base(e.Getenv(DataVariable)), DevDirPrefix) {
		return e.With(DataVariable, "")
	}
	return e
}
