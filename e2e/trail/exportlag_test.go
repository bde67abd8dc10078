//go:build long

package trail

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/storage/postgrestest"
)

func TestEventsWaitForExporters(t *testing.T) {
	t.Parallel()

	t.Run("node", func(t *testing.T) {
		t.Parallel()
		url := postgrestest.Database(t, "")
		node := keywardtest.Nodes(t, url, 1, keywardtest.Options{Args: []string{"--dev"}})[0]
		newBusySite(t, node, url).checkExporters("")
	})

	t.Run("host", func(t *testing.T) {
		t.Parallel()
		startHost(t, "--trail-days", "1").checkExporters("keyward admin trail deliver;")
	})
}

func (s *busySite) checkExporters(deliver string) {
	const export = "keyward admin trail follow --once --start oldest "
	s.retention("--days 2 --yes")
	s.encrypt(1)
	s.sh(export + ">/dev/null;" + deliver + "keyward clock advance 3h")
	s.encrypt(1) // the last event before an exporter's position stays too

	s.sh(export + "--position first >/dev/null;" + export + "--position second --name retired >/dev/null")
	s.checkOnlyExportersRegister()
	if exporters := s.retention("").Exporters; len(exporters) != 2 || s.exportRepair() != "" {
		s.t.Fatalf("the exporters are %+v", exporters)
	}

	s.sh(deliver + "keyward clock advance 3h")
	unread := s.encrypt(1)[0]
	s.sh(deliver)
	s.Stop()
	s.Up()

	began := s.retention("").Time
	s.sh("keyward clock advance 100h")
	s.awaitExpiry(began.Add(-5 * time.Hour))
	if repair := s.exportRepair(); strings.Count(repair, "--forget-exporter") != 2 {
		s.t.Errorf("with two stopped exporters, the doctor prints %q", repair)
	}

	if !strings.Contains(s.sh(export+"--position first"), unread) {
		s.t.Error("the event has not waited for the exporter")
	}

	forget := s.exportRepair()
	s.sh("fails 1 " + forget + "; fails 1 " + forget + "x --yes;" + forget + " --yes")
	s.awaitExpiry(began.Add(-time.Hour))
	if repair := s.exportRepair(); repair != "" {
		s.t.Errorf("the doctor still prints %q", repair)
	}
}

// checkOnlyExportersRegister calls as the administrator of another account.
func (s *busySite) checkOnlyExportersRegister() {
	var team operator.CreateAccountOutput
	in := &operator.CreateAccountInput{AccountId: new("444455556666")}
	must.Do(s.t, operatorclient.New(s.Config()).Call(s.t.Context(), "CreateAccount", in, &team))

	config := s.Config()
	config.Credentials = credentials.NewStaticCredentialsProvider(
		*team.AccessKey.AccessKeyId, *team.AccessKey.SecretAccessKey, "")

	for name, in := range map[string]any{
		"ReadTrail":           &operator.ReadTrailInput{Exporter: new("team")},
		"ForgetTrailExporter": &operator.ForgetTrailExporterInput{Exporter: new("retired")},
	} {
		err := operatorclient.New(config).Call(s.t.Context(), name, in, nil)
		if code := apitest.ErrorCode(s.t, err); code != "AccessDeniedException" {
			s.t.Errorf("%s by a team: %v", name, err)
		}
	}
}

func (s *busySite) awaitExpiry(before time.Time) {
	s.t.Helper()
	query := fmt.Sprint(`SELECT count(*) FROM trail_segment WHERE last_ms < `, before.UnixMilli())
	s.Await("exported events to leave the database", func() bool { return s.number(query) == 0 })
}

// exportRepair returns the commands of the doctor's finding about exporters.
func (s *busySite) exportRepair() (commands string) {
	var out operator.CheckInstallationOutput
	in := &operator.CheckInstallationInput{}
	must.Do(s.t, operatorclient.New(s.Config()).Call(s.t.Context(), "CheckInstallation", in, &out))

	if n := slices.IndexFunc(out.Checks, func(c diagnosis.Check) bool { return c.Name == diagnosis.CheckExport }); n >= 0 {
		for _, step := range out.Checks[n].Repair {
			commands += step.Command
		}
	}
	return commands
}
