package cloudhsmcli

import (
	"errors"
	"reflect"

	"keyward/internal/hsm/hsmproto"
)

// KeyChange describes what a command does to an existing key. It is zero if the command changes none.
type KeyChange struct {
	Filter []string
	// Query is Filter for the HSMs. It is nil if no secret key can match.
	Query   *hsmproto.FindKeysRequest
	Deletes bool
}

// ParseUserCommand returns an error unless args are a valid command that needs a login, but neither
// changes the login nor selects a cluster.
func ParseUserCommand(args []string) (KeyChange, error) {
	var grammar lineGrammar
	parsed, err := parse(&grammar, args)
	if err != nil {
		return KeyChange{}, err
	}
	if !reflect.ValueOf(grammar.choice()).IsZero() {
		return KeyChange{}, errors.New("it cannot have connection options, such as --cluster-id")
	}

	switch parsed.command.(type) {
	case *changePasswordCommand, *changeMFACommand, *userCreateCommand, *userDeleteCommand:
		return KeyChange{}, errors.New("it must not change users")
	case *interactiveCommand, *loginCommand, *logoutCommand, twoClusters:
		return KeyChange{}, errors.New("it manages its own login")
	case loginNeeded:
		return keyChangeOf(parsed.command)
	default:
		return KeyChange{}, errors.New("it does not need a login, so run it with keyward cloudhsm-cli")
	}
}

// keyChangeOf parses --filter, which commands themselves do only after the login.
func keyChangeOf(command any) (KeyChange, error) {
	field := reflect.ValueOf(command).Elem().FieldByName("Filter")
	if !field.IsValid() {
		return KeyChange{}, nil
	}

	change := KeyChange{Filter: field.Interface().([]string)}
	wanted, err := parseFilter(change.Filter)
	if err != nil {
		return KeyChange{}, err
	}
	if !wanted.none && len(wanted.details) == 0 {
		change.Query = &wanted.request
	}

	switch command.(type) {
	case *keyDeleteCommand:
		change.Deletes = true
		return change, nil
	case *setAttributeCommand, *shareCommand, *unshareCommand:
		return change, nil
	default:
		return KeyChange{}, nil
	}
}
