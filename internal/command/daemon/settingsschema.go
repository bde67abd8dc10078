package daemon

import (
	"reflect"
	"strings"

	"github.com/alecthomas/kong"

	"keyward/internal/base/settings"
	"keyward/internal/command/cli"
	"keyward/internal/command/completion"
)

// SchemaOf makes the parser's flag declarations available to the lower layers.
func SchemaOf(parser *kong.Kong) settings.Schema {
	return func(args ...string) settings.Flags {
		command, _ := completion.Descend(parser.Model.Node, args)
		return declareFlags(command)
	}
}

func declareFlags(command *kong.Node) settings.Flags {
	flags := make(settings.Flags)
	for _, flag := range command.Flags {
		flags[flag.Name] = declareFlag(flag)
	}
	return flags
}

func declareFlag(flag *kong.Flag) settings.Flag {
	declared := settings.Flag{
		Name:     flag.Name,
		Variable: cli.VariableOf(flag.Value),
		Default:  flagValues(reflect.Zero(flag.Target.Type())),
		Normalize: func(texts []string) []string {
			if value, err := parseValue(flag, texts); err == nil {
				return flagValues(value)
			}
			return texts
		},
	}
	if flag.HasDefault {
		declared.Default = declared.Normalize([]string{flag.Default})
	}

	for property := range strings.FieldsSeq(flag.Tag.Get("setting")) {
		declared.Properties = append(declared.Properties, settings.Property(property))
	}
	switch flag.PlaceHolder {
	case "FILE":
		declared.Properties = append(declared.Properties, settings.FilePath)
	case "DIR":
		declared.Properties = append(declared.Properties, settings.DirectoryPath)
	}
	return declared
}

// loadSettings returns the effective settings of the selected command.
func loadSettings(parsed *kong.Context, getenv func(string) string, file *settings.File) settings.Set {
	environment := make(map[string]string)
	for _, flag := range parsed.Selected().Flags {
		environment[cli.VariableOf(flag.Value)] = getenv(cli.VariableOf(flag.Value))
	}
	return declareFlags(parsed.Selected()).Load(parsed.Args, environment, file)
}
