package cloudhsmcli

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/alecthomas/kong"

	"keyward/internal/base/usertext"
	"keyward/internal/command/clusters"
	"keyward/internal/command/flagvalue"
	"keyward/internal/hsm/clusterconfig"
)

// operation is a command that prints a JSON document with data or an error. Data that comes with an error is ignored.
type operation interface {
	run(ctx context.Context, s *session) (data any, err error)
}

// loginNeeded marks operations that need a login. Without one they fail before any prompt or request.
type loginNeeded interface{ needsLogin() }

// shellGlobals are options that every command accepts, before or after its name.
type shellGlobals struct {
	ClusterID string `name:"cluster-id" type:"value" placeholder:"ID" help:"The ID of the cluster. Optional if only one is configured."`
	Help      bool   `name:"help" short:"h" help:"Show the help of the command."`
}

// globals are options of the whole process.
type globals struct {
	shellGlobals
	Address                     []string `name:"address" short:"a" type:"addresses" placeholder:"IP" help:"IP addresses of HSMs, separated by commas (default: from the CloudHSM API)."`
	HsmCaCert                   string   `name:"hsm-ca-cert" type:"value" placeholder:"FILE" help:"The PEM file with the CA certificate that signed the cluster certificate."`
	ClientCert                  string   `name:"client-cert-hsm-tls-file" type:"value" placeholder:"FILE" help:"The PEM file with this client's mTLS certificate, followed by its CA chain."`
	ClientKey                   string   `name:"client-key-hsm-tls-file" type:"value" placeholder:"FILE" help:"The PEM file with the unencrypted private key of the mTLS client certificate."`
	DisableKeyAvailabilityCheck bool     `name:"disable-key-availability-check" help:"Allow keys that exist on only one HSM."`
	Version                     bool     `name:"version" short:"V" help:"Print the version."`
}

// choice returns the options that say where a cluster is.
func (g *globals) choice() clusters.Choice {
	return clusters.Choice{
		ClusterID: g.ClusterID, Addresses: g.Address, CAFile: g.HsmCaCert, DisableKeyAvailabilityCheck: g.DisableKeyAvailabilityCheck,
		Client: clusterconfig.ClientFiles{Certificate: g.ClientCert, Key: g.ClientKey},
	}
}

// commands are available as single commands and in the shell.
type commands struct {
	Cluster clusterCommands `cmd:"" help:"Activate the cluster, describe its HSMs, or manage mTLS."`
	Login   loginCommand    `cmd:"" help:"Log in to all HSMs of the cluster. Replaces the current login."`
	Logout  logoutCommand   `cmd:"" help:"Log out of the cluster."`
	User    userCommands    `cmd:"" help:"Manage the cluster's users."`
	Key     keyCommands     `cmd:"" help:"Manage keys."`
	Crypto  cryptoCommands  `cmd:"" help:"Sign and verify."`
	Quorum  quorumCommands  `cmd:"" help:"Require and collect the approval of several users."`
	HelpFor helpCommand     `cmd:"" name:"help" help:"List the commands, or show the help of one."`
}

type clusterCommands struct {
	Activate activateCommand `cmd:"" help:"Activate the cluster by setting the first admin's password."`
	HsmInfo  hsmInfoCommand  `cmd:"" name:"hsm-info" help:"Describe each HSM."`
	Mtls     mtlsCommands    `cmd:"" help:"Manage client certificates (mutual TLS)."`
}

type userCommands struct {
	List           userListCommand       `cmd:"" help:"List the users of the cluster."`
	Create         userCreateCommand     `cmd:"" help:"Create a user."`
	Delete         userDeleteCommand     `cmd:"" help:"Delete a user."`
	ChangePassword changePasswordCommand `cmd:"" name:"change-password" help:"Change a user's password and unlock the user."`
	ChangeMFA      mfaCommands           `cmd:"" name:"change-mfa" help:"Set up or remove a user's multi-factor authentication (MFA)."`
	Replicate      replicateUserCommand  `cmd:"" help:"Copy a user, including the password and public keys, to a cloned cluster."`
	ChangeQuorum   changeQuorumCommands  `cmd:"" name:"change-quorum" help:"Register for quorum authentication."`
}

type keyCommands struct {
	List              keyListCommand      `cmd:"" help:"List keys."`
	Delete            keyDeleteCommand    `cmd:"" help:"Delete one key."`
	GenerateSymmetric symmetricCommands   `cmd:"" name:"generate-symmetric" help:"Generate a symmetric key."`
	GeneratePair      pairCommands        `cmd:"" name:"generate-asymmetric-pair" help:"Generate a key pair."`
	GenerateFile      generateFileCommand `cmd:"" name:"generate-file" help:"Write a public key, or a reference to a private key, to a file."`
	Import            importCommands      `cmd:"" help:"Import a public key."`
	Replicate         replicateCommand    `cmd:"" help:"Copy a key with all its attributes to a clone of its cluster."`
	SetAttribute      setAttributeCommand `cmd:"" name:"set-attribute" help:"Change an attribute of a key."`
	Share             shareCommand        `cmd:"" help:"Share a key with another crypto user."`
	Unshare           unshareCommand      `cmd:"" help:"Stop sharing a key with a crypto user."`
	Unwrap            unwrapCommands      `cmd:"" help:"Import a key that is encrypted with another key."`
	Wrap              wrapCommands        `cmd:"" help:"Export a key, encrypted with another key."`
}

type symmetricCommands struct {
	Aes           generateAesCommand     `cmd:"" help:"Generate an AES key."`
	GenericSecret generateGenericCommand `cmd:"" name:"generic-secret" help:"Generate a secret key for HMAC."`
}

type pairCommands struct {
	Ec    generateEcCommand    `cmd:"" help:"Generate an EC key pair."`
	MlDsa generateMLDSACommand `cmd:"" name:"ml-dsa" help:"Generate an ML-DSA key pair."`
	Rsa   generateRsaCommand   `cmd:"" help:"Generate an RSA key pair."`
}

type importCommands struct {
	Pem importPemCommand `cmd:"" help:"Import a public key from a PEM file."`
}

type cryptoCommands struct {
	Sign   signCommands   `cmd:"" help:"Sign data."`
	Verify verifyCommands `cmd:"" help:"Verify a signature."`
}

type signCommands struct {
	Ecdsa      signEcdsaCommand     `cmd:"" help:"Sign with ECDSA. The signature is r and s, without DER encoding."`
	Ed25519    signEd25519Command   `cmd:"" name:"ed25519" help:"Sign up to 16,000 bytes with Ed25519. Not available in FIPS mode."`
	Ed25519ph  signEd25519phCommand `cmd:"" name:"ed25519ph" help:"Sign the SHA-512 hash of the data with Ed25519ph. Not available in FIPS mode."`
	MlDsa      signMLDSACommand     `cmd:"" name:"ml-dsa" help:"Sign with ML-DSA."`
	RsaPkcs    signRsaPkcsCommand   `cmd:"" name:"rsa-pkcs" help:"Sign with RSA PKCS #1 v1.5."`
	RsaPkcsPss signRsaPssCommand    `cmd:"" name:"rsa-pkcs-pss" help:"Sign with RSA-PSS."`
}

type verifyCommands struct {
	Ecdsa      verifyEcdsaCommand     `cmd:"" help:"Verify an ECDSA signature."`
	Ed25519    verifyEd25519Command   `cmd:"" name:"ed25519" help:"Verify an Ed25519 signature."`
	Ed25519ph  verifyEd25519phCommand `cmd:"" name:"ed25519ph" help:"Verify an Ed25519ph signature."`
	MlDsa      verifyMLDSACommand     `cmd:"" name:"ml-dsa" help:"Verify an ML-DSA signature."`
	RsaPkcs    verifyRsaPkcsCommand   `cmd:"" name:"rsa-pkcs" help:"Verify an RSA PKCS #1 v1.5 signature."`
	RsaPkcsPss verifyRsaPssCommand    `cmd:"" name:"rsa-pkcs-pss" help:"Verify an RSA-PSS signature."`
}

// lineGrammar is the grammar of `keyward cloudhsm-cli`.
type lineGrammar struct {
	globals
	commands
	Interactive interactiveCommand `cmd:"" help:"Start the interactive shell."`
	Configure   configureCommand   `cmd:"" help:"Save a cluster's addresses and CA certificate."`
}

// configureGrammar is the grammar of `configure-cli`.
type configureGrammar struct {
	globals
	Standard      standardCommand `cmd:"" default:"withargs" hidden:"" help:"Set the default cluster, for commands without --cluster-id."`
	AddCluster    addCommand      `cmd:"" name:"add-cluster" help:"Configure an additional cluster, which you select with --cluster-id."`
	RemoveCluster removeCommand   `cmd:"" name:"remove-cluster" help:"Remove a cluster's configuration."`
}

// shellGrammar is the grammar of a line in the shell.
type shellGrammar struct {
	shellGlobals
	commands
	Quit quitCommand `cmd:"" aliases:"exit" help:"Log out and exit."`
}

type (
	interactiveCommand struct{}
	quitCommand        struct{}
	helpCommand        struct {
		Words []string `arg:"" optional:"" name:"command" help:"A command, such as \"user create\"."`
	}
)

type parsed struct {
	command any    // pointer into the grammar, or nil for a request for help
	help    string // usage of the command, or of all commands
}

// usageError is the error for an invalid command line.
type usageError struct {
	cause error
	usage string
}

func (e *usageError) Error() string { return e.cause.Error() }
func (e *usageError) Unwrap() error { return e.cause }

// newParser returns a parser for grammar that writes usage texts to usage.
func newParser(grammar any, usage *strings.Builder) *kong.Kong {
	name, description := "cloudhsm-cli", "Manage the users and keys of a cluster of keyward's software HSMs."
	if _, ok := grammar.(*configureGrammar); ok {
		name, description = configureName, "Configure the clusters of cloudhsm-cli and of PKCS #11 applications."
	}
	parser, err := kong.New(grammar,
		kong.Name(name),
		kong.Description(description),
		kong.NamedMapper("value", kong.MapperFunc(readValue)),
		kong.NamedMapper("addresses", kong.MapperFunc(readAddresses)),
		flagvalue.DecimalNumbers(),
		flagvalue.RejectEmpty(),
		kong.NoDefaultHelp(),
		kong.Writers(usage, usage),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, WrapUpperBound: 120}),
	)
	if err != nil {
		panic(err) // the grammar in this file is invalid
	}
	return parser
}

// Grammars returns the commands and options of `cloudhsm-cli` and of `configure-cli`, for shell completion and documentation.
func Grammars() (cli, configure *kong.Node) {
	var unused strings.Builder
	return newParser(&lineGrammar{}, &unused).Model.Node, newParser(&configureGrammar{}, &unused).Model.Node
}

// CheckUsage returns the usage error of a command line without running it.
func CheckUsage(args []string) error {
	if len(args) > 0 && args[0] == configureName {
		_, err := parse(&configureGrammar{}, joinAddresses(args[1:]))
		return err
	}
	_, err := parse(&lineGrammar{}, args)
	return err
}

// readValue reads an option that contains a name or a path.
func readValue(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := popValue(ctx)
	if err != nil {
		return err
	}
	value, err := usertext.Value(text)
	target.SetString(value)
	return err
}

// readAddresses reads an option that contains addresses, separated by commas or white space.
func readAddresses(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := popValue(ctx)
	if err != nil {
		return err
	}
	for _, part := range usertext.List(text) {
		address, err := usertext.Value(part)
		if err != nil {
			return err
		}
		if address != "" {
			target.Set(reflect.Append(target, reflect.ValueOf(address)))
		}
	}
	return nil
}

// popValue returns the text after an option. Errors do not repeat it.
func popValue(ctx *kong.DecodeContext) (string, error) {
	token, missing := ctx.Scan.PopValue("")
	switch text := token.String(); {
	case strings.Contains(text, "-----BEGIN"):
		return "", errors.New("it needs the path of a file, not its text")
	case missing != nil:
		return "", errors.New("its value is missing")
	default:
		return text, nil
	}
}

// parse parses a command line into grammar.
func parse(grammar any, args []string) (parsed, error) {
	var usage strings.Builder
	parser := newParser(grammar, &usage)
	args = normalise(args)
	if len(args) > 1 && args[1] == "help" && !isOption(args[0]) { // AWS's pages also type "key help …"
		args[0], args[1] = args[1], args[0]
	}
	trace, err := kong.Trace(parser, args)
	if err != nil {
		return parsed{}, hideSecrets(err, args)
	}
	if err := trace.PrintUsage(false); err != nil {
		return parsed{}, err
	}
	text := usage.String()
	if asksForHelp(trace) && trace.Error == nil {
		return parsed{help: text}, nil
	}
	kctx, err := parser.Parse(args)
	if err != nil {
		return parsed{}, &usageError{hideSecrets(err, args), text}
	}
	selected := kctx.Selected()
	if selected == nil {
		return parsed{}, &usageError{errors.New("expected a command"), text}
	}
	command := selected.Target.Addr().Interface()
	if named, ok := command.(interface{ setName(string) }); ok {
		named.setName(selected.Name)
	}
	return parsed{command: command, help: text}, nil
}

func asksForHelp(trace *kong.Context) bool {
	for _, element := range trace.Path {
		if element.Flag != nil && element.Flag.Name == "help" {
			return true
		}
	}
	return false
}

// help prints the usage of one command or of all.
func (s *session) help(grammar any, h *helpCommand) int {
	parsed, err := parse(grammar, append(h.Words, "--help"))
	if err != nil {
		return s.env.usage(err)
	}
	if parsed.help == "" {
		return s.env.usage(fmt.Errorf("there is no command %q", strings.Join(h.Words, " ")))
	}
	return s.env.print(parsed.help)
}
