package command

import (
	"slices"

	"github.com/alecthomas/kong"
)

// serviceRule describes how a command uses the installed service. Every admin command needs one.
type serviceRule struct {
	exempt     string // why the command never selects the service
	exemptWith string // a flag with which the command needs no installation

	// opensData makes root run the command as the service's user. Other commands only call the API,
	// and stay root so that they can use root's files.
	opensData bool
	// changesData records the login user in the audit log, because no API call would.
	changesData bool

	// A script that runs in the wrong directory must not harm production, so destructive commands
	// ask first if the service was only discovered. Adding a seal or an identity provider counts too:
	// a test passphrase would unlock every key.
	destructive     bool
	destructiveWith []string // flags that make the command destructive
}

var serviceRules = map[string]serviceRule{
	"doctor":        {},
	"status":        {},
	"console":       {},
	"clock show":    {},
	"clock advance": {destructive: true},
	"clock confirm": {destructive: true},

	// Like doctor --fix, the repairs cannot destroy a key. exec can.
	"key-store connect":        {},
	"key-store reset-password": {},
	"key-store delete-orphans": {},
	"key-store move":           {},
	"key-store sign":           {exempt: "it needs no installation"},
	"key-store exec":           {destructive: true},

	"admin create-key-store":    {},
	"admin machines":            {},
	"admin copies":              {},
	"admin ready":               {},
	"admin forget-machine":      {destructive: true},
	"admin accept-loss":         {destructive: true},
	"admin accept-external-key": {destructive: true},
	"admin lost-changes":        {destructiveWith: []string{"confirm"}},
	"admin restore-keys":        {opensData: true, changesData: true, destructiveWith: []string{"force"}},
	"admin records check":       {opensData: true},
	"admin records accept":      {opensData: true, changesData: true, destructive: true},
	"admin records remove":      {opensData: true, changesData: true, destructive: true},
	"admin records restore":     {opensData: true, changesData: true, destructive: true},

	"admin create-account":  {},
	"admin list-accounts":   {},
	"admin sign-in add":     {destructive: true},
	"admin sign-in list":    {},
	"admin sign-in remove":  {destructive: true},
	"admin sign-in revoke":  {destructive: true},
	"admin sign-in readmit": {},
	"admin issuer-ca":       {destructiveWith: []string{"file", "remove"}},
	"admin enclave-roots":   {destructiveWith: []string{"file", "remove"}},
	"admin seed":            {destructive: true, exemptWith: "check"},
	"admin seed-schema":     {exempt: "it needs no installation"},
	"admin env":             {exempt: "it only reads the specified file"},
	"admin explain":         {},
	"admin key access":      {},
	"admin hand-over":       {destructive: true},
	"admin recover":         {opensData: true, changesData: true, destructiveWith: []string{"replace"}},

	"admin backup":           {opensData: true, destructiveWith: []string{"close"}},
	"admin restore":          {exempt: "its target must never be guessed; setup --restore restores the service"},
	"admin restore-root-key": {opensData: true, changesData: true},
	"admin reopen":           {opensData: true, changesData: true},
	"admin where":            {opensData: true, destructiveWith: []string{"forget-missing-files"}},
	"admin backup-elsewhere": {destructive: true},

	"admin seal add":        {opensData: true, changesData: true, destructive: true},
	"admin seal list":       {opensData: true},
	"admin seal renew":      {opensData: true, changesData: true},
	"admin seal remove":     {opensData: true, changesData: true, destructive: true},
	"admin rotate-root-key": {opensData: true, destructiveWith: []string{"adopt"}},
	"admin replace-secrets": {destructive: true},

	"admin trail follow":  {},
	"admin trail verify":  {opensData: true},
	"admin trail deliver": {},
	"admin trail repair":  {opensData: true, changesData: true, destructiveWith: []string{"confirm"}},
	"admin trail remove":  {opensData: true, changesData: true, destructiveWith: []string{"confirm"}},
	"admin trail keys":    {opensData: true},
	"admin trail upload":  {exemptWith: "trail"},
	"admin hsm-audit":     {},
}

// commandLine gives access to the flags of any command by name.
type commandLine struct{ *kong.Context }

func (c commandLine) path() string { return commandPath(c.Selected()) }

func (c commandLine) command() any { return c.Selected().Target.Addr().Interface() }

func (c commandLine) rule() serviceRule { return serviceRules[c.path()] }

// mayUseService reports whether the command can run against the installed service.
func (c commandLine) mayUseService() bool {
	rule, listed := serviceRules[c.path()]
	return listed && rule.exempt == "" && !c.isSet(rule.exemptWith)
}

func (c commandLine) isDestructive() bool {
	return c.rule().destructive || slices.ContainsFunc(c.rule().destructiveWith, c.isSet)
}

func (c commandLine) isSet(name string) bool {
	flag := flagNamed(c.Flags(), name)
	return flag != nil && !flag.Target.IsZero()
}

// typed returns the value of a string flag, and whether it is on the command line.
func (c commandLine) typed(name string) (string, bool) {
	flag := flagNamed(c.Flags(), name)
	if flag == nil || !isTyped(c.Context, flag) {
		return "", false
	}
	return flag.Target.String(), true
}

// supply sets a string flag, if the command has it and the operator has not typed it.
func (c commandLine) supply(name, value string) {
	if flag := flagNamed(c.Flags(), name); flag != nil && !isTyped(c.Context, flag) {
		flag.Target.SetString(value)
	}
}
