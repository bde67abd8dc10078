package cloudhsmcli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
	"keyward/internal/command/clusters"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// session holds the state of one run: the cluster and the login.
type session struct {
	env     *Env
	options globals // of the process
	input   *bufio.Reader
	single  bool        // the process ends after one command
	line    *lineEditor // nil without a shell or an editable terminal

	target  *clusters.Target   // nil until the first command needs the cluster
	cluster *hsmclient.Cluster // nil until then
	user    *hsmproto.LoginReply
	// waitUntil is when the session stops waiting for a cluster that is starting. It is zero before the first attempt.
	waitUntil time.Time

	others map[string]*session // in a shell: sessions for other clusters, by cluster id
	last   *session            // in a shell: the session of the last command
}

// perform runs one operation. It connects first, so that no password is typed before the HSM is verified.
func (s *session) perform(ctx context.Context, o operation) (any, error) {
	switch o.(type) {
	case offline, twoClusters:
		return o.run(ctx, s)
	}
	if err := s.connect(ctx); err != nil {
		return nil, err
	}
	if _, ok := o.(loginNeeded); ok && s.user == nil {
		return nil, textNotLoggedIn
	}
	data, err := o.run(ctx, s)
	if errors.Is(err, hsmclient.ErrNotLoggedIn) {
		s.user = nil
	}
	return data, err
}

// connect finds the cluster and connects to its HSMs. Later calls do nothing.
func (s *session) connect(ctx context.Context) error {
	if s.cluster != nil {
		return nil
	}
	if s.waitUntil.IsZero() {
		s.waitUntil = time.Now().Add(clusters.StartTimeout)
	}
	return clusters.AwaitStart(ctx, s.waitUntil, s.sayWaiting, s.tryConnect)
}

func (s *session) sayWaiting() {
	if s.env.IsTerminal(s.env.Stderr) {
		_, _ = fmt.Fprintf(s.env.Stderr, "Waiting up to %v for the cluster to start\n", clusters.StartTimeout)
	}
}

func (s *session) tryConnect(ctx context.Context) error {
	if s.target == nil {
		t, err := s.resolve(ctx)
		if err != nil {
			return err
		}
		s.target = t
	}
	var err error
	s.cluster, err = s.target.Connect(ctx, hsmclient.Config{Refresh: -1})
	return err
}

// resolve determines the cluster of the session.
func (s *session) resolve(ctx context.Context) (*clusters.Target, error) {
	where, err := clusters.FindPlaces(s.env.Getenv)
	if err != nil {
		return nil, err
	}
	target, err := clusters.Choose(ctx, where, s.options.choice())
	if !errors.Is(err, clusters.ErrNoEndpoint) {
		return target, err
	}
	// A cluster that the user has configured elsewhere must not be replaced by one of the directory that happens to be here.
	ids, chosen, _ := where.Read() // Choose has read them
	elsewhere := s.env.Getenv("KEYWARD_DATA") == "" && (len(ids) > 0 || chosen.NamesCluster())
	if elsewhere || s.env.FindInstallation == nil {
		return nil, err
	}
	getenv, found := s.env.FindInstallation()
	if !found {
		return nil, err
	}
	s.env.Getenv = getenv
	if where, err = clusters.FindPlaces(s.env.Getenv); err != nil {
		return nil, err
	}
	return clusters.Choose(ctx, where, s.options.choice())
}

// login logs in on every HSM.
func (s *session) login(ctx context.Context, credentials hsmclient.Credentials) (*hsmproto.LoginReply, error) {
	s.user = nil
	reply, err := s.cluster.Login(ctx, credentials)
	if err != nil {
		return nil, loginFailed{err}
	}
	s.user = &reply
	return s.user, nil
}

// Environment variables with the credentials for single commands.
const (
	variableRole = "CLOUDHSM_ROLE"
	variablePin  = "CLOUDHSM_PIN"
)

// variable is an environment variable.
type variable struct{ name, value string }

// loginFromEnvironment logs in with CLOUDHSM_ROLE and CLOUDHSM_PIN.
func (s *session) loginFromEnvironment(ctx context.Context) error {
	return s.loginWith(ctx, variable{variableRole, s.env.Getenv(variableRole)}, variable{variablePin, s.env.Getenv(variablePin)})
}

// loginWith logs in with a role and a PIN ("user:password", split at the first colon). Without them it does nothing, and a command that
// needs a login fails.
func (s *session) loginWith(ctx context.Context, roleVariable, pin variable) error {
	role, err := usertext.Value(roleVariable.value)
	if err != nil {
		return failf("%s cannot be used: %v", roleVariable.name, err)
	}
	user, password, err := parsePin(pin)
	defer password.Wipe()
	if err != nil || role == "" && user == "" {
		return err
	}
	if user == "" {
		return pinFormError(pin)
	}
	if role != string(hsmproto.RoleAdmin) && role != string(hsmproto.RoleCryptoUser) {
		return failf("%s must be admin or crypto-user", roleVariable.name)
	}
	if err := s.connect(ctx); err != nil {
		return err
	}
	_, err = s.login(ctx, hsmclient.Credentials{
		User: user, Role: hsmproto.Role(role), Password: password, KeepLastAttempt: s.env.KeepLastAttempt,
	})
	return err
}

func pinFormError(v variable) error {
	return failf("%s must have the form <user>:<password>", v.name)
}

// ReadPin returns the user and the password in CLOUDHSM_PIN. The user is empty if the variable is.
func ReadPin(getenv func(string) string) (user string, password secret.Bytes, err error) {
	return parsePin(variable{variablePin, getenv(variablePin)})
}

func parsePin(v variable) (user string, password secret.Bytes, err error) {
	pin := string(usertext.Secret([]byte(v.value)))
	if pin == "" {
		return "", password, nil
	}
	name, rest, ok := strings.Cut(pin, ":")
	if ok {
		if user, err = usertext.Value(name); err != nil {
			return "", password, failf("The user name in %s cannot be used: %v", v.name, err)
		}
	}
	if user == "" {
		return "", password, pinFormError(v)
	}
	return user, secret.FromString(rest), nil
}

// close logs out and closes all connections.
func (s *session) close(ctx context.Context) {
	for _, other := range s.others {
		other.close(ctx)
	}
	if s.cluster == nil {
		return
	}
	if s.user != nil {
		_ = s.cluster.Logout(ctx) // on error, closing the connections ends the login
	}
	_ = s.cluster.Close() // always returns nil
}
