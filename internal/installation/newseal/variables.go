package newseal

import (
	"regexp"
	"slices"
	"strings"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation/kmsseal"
)

// Flags are the values of the flags that select a seal. They have the fields of installation.SealConfig.
type Flags struct {
	SealKey            string
	SealPassphraseFile string
	Seal               string
}

var (
	// sealVariable matches the names that operators may guess for the seal.
	sealVariable = regexp.MustCompile(`^KEYWARD_((UN)?SEAL($|_|KEY|PASS)|PASSPHRASE(_FILE)?$)`)
	// serviceVariable matches what Kubernetes and Docker's links set for a service named keyward-seal.
	serviceVariable = regexp.MustCompile(`_(SERVICE_HOST|PORT|NAME|ENV)($|_)`)
)

// CheckVariables returns a Mistake if a variable was meant to select the seal, but is empty or has a
// name that keyward does not read. environ has the form of os.Environ.
func CheckVariables(environ []string, flags Flags) error {
	if slices.Contains(environ, rootkey.PassphraseVariable+"=") && flags.SealPassphraseFile+flags.Seal == "" {
		return &Mistake{
			Cause: rootkey.PassphraseVariable + " is empty",
			Hint:  "set it to the passphrase; to use a key file instead: unset " + rootkey.PassphraseVariable,
		}
	}

	hasSeal := flags != Flags{} || slices.ContainsFunc(environ, func(variable string) bool {
		return strings.HasPrefix(variable, rootkey.PassphraseVariable+"=")
	})
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		if flags.misses(name, value) || !hasSeal && isMisnamed(name, value) {
			return &Mistake{
				Cause: name + " is set, but keyward does not read that variable",
				Hint: "unset it, and specify the seal with --seal-key FILE, --seal-passphrase-file FILE, " +
					"--seal URI or " + rootkey.PassphraseVariable,
			}
		}
	}
	return nil
}

// misses reports whether a variable is named after a flag that is not set. Scripts may pass such a
// variable to another flag.
func (f Flags) misses(name, value string) bool {
	flag, isFlag := map[string]string{
		"KEYWARD_SEAL_KEY":             f.SealKey,
		"KEYWARD_SEAL_PASSPHRASE_FILE": f.SealPassphraseFile,
		"KEYWARD_SEAL":                 f.Seal,
	}[name]

	// One flag at most is needed, so an empty variable matches an unset one.
	isUsed := slices.Contains([]string{f.SealKey, f.SealPassphraseFile, f.Seal}, value)
	return isFlag && flag == "" && !isUsed
}

func isMisnamed(name, value string) bool {
	switch name {
	case kmsseal.ProfileVariable:
		return false
	case "KEYWARD_SEAL_OPTIONS": // only the package's units turn it into flags
		return strings.TrimSpace(value) != ""
	default:
		name = strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
		return sealVariable.MatchString(name) && !serviceVariable.MatchString(name)
	}
}
