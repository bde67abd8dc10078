package cloudhsmcli

import (
	"context"
	"errors"
	"reflect"

	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// This file lets other commands share CloudHSM CLI's configuration, token files and messages.

// Connect connects to a configured cluster. The caller must close it.
func Connect(ctx context.Context, env Env, clusterID string) (*hsmclient.Cluster, error) {
	env.setDefaults()
	s := newSession(&env, globals{shellGlobals: shellGlobals{ClusterID: clusterID}})

	err := s.connect(ctx)
	return s.cluster, Reword(err)
}

// Reword replaces an error with the message that CloudHSM CLI would print for it.
func Reword(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(errorText(err))
}

// WriteApprovalRequest writes the token file that approvers sign.
func WriteApprovalRequest(path string, service hsmproto.Service, token hsmproto.TokenReply) error {
	file := newApprovalFile(service)
	file.ApprovalData = token.Data
	file.Token = token.Digest()
	return writeTokenFile(path, file)
}

// CheckUserCommand returns an error unless args are a valid command that needs a login, but neither
// changes the login nor selects a cluster.
func CheckUserCommand(args []string) error {
	var grammar lineGrammar
	parsed, err := parse(&grammar, args)
	if err != nil {
		return err
	}
	if !reflect.ValueOf(grammar.choice()).IsZero() {
		return errors.New("it cannot have connection options, such as --cluster-id")
	}

	switch parsed.command.(type) {
	case *changePasswordCommand, *changeMFACommand, *userCreateCommand, *userDeleteCommand:
		return errors.New("it must not change users")
	case *interactiveCommand, *loginCommand, *logoutCommand, twoClusters:
		return errors.New("it manages its own login")
	case loginNeeded:
		return checkFilter(parsed.command)
	default:
		return errors.New("it does not need a login, so run it with keyward cloudhsm-cli")
	}
}

// checkFilter parses --filter, which commands themselves do only after the login.
func checkFilter(command any) error {
	terms := reflect.ValueOf(command).Elem().FieldByName("Filter")
	if !terms.IsValid() {
		return nil
	}

	_, err := parseFilter(terms.Interface().([]string))
	return err
}
