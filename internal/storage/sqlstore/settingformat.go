package sqlstore

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"regexp"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/services/cloudtrail"
)

// settingFormats validates the settings that their readers must parse. It omits sealed and
// rebuildable settings. A format must allow every value that any release has written.
var settingFormats = map[string]func([]byte) bool{
	"backup file places":   isJSON[[]struct{ Begun time.Time }],
	"clock.offset":         isDuration,
	"enclave roots":        isCertificates,
	"endpoint generation":  isJSON[int],
	"first account":        func(value []byte) bool { return arn.IsAccount(string(value)) },
	"first region":         regexp.MustCompile(`^[[:graph:]]+$`).Match,
	"lost changes":         isJSON[struct{}],
	"trail inherited":      isJSON[int64],
	"trail removed before": isJSON[struct{}],

	cloudtrail.ExportersSetting:  isJSON[[]cloudtrail.Exporter],
	cloudtrail.PublicKeysSetting: isJSON[[]cloudtrail.PublicKey],
	knownSecretsSetting:          isTime,
	lostUsesSetting:              isTime,
	ReplacementSetting:           isJSON[Replacement],
}

func (l *layout) isMalformedSetting(r row) bool {
	if l != settingTable.layout {
		return false
	}

	isValid, known := settingFormats[fmt.Sprint(r.values[0])]
	value, _ := r.values[1].([]byte)
	return known && !isValid(value)
}

func isJSON[T any](value []byte) bool { return json.Unmarshal(value, new(T)) == nil }

func isDuration(value []byte) bool {
	_, err := time.ParseDuration(string(value))
	return err == nil
}

func isTime(value []byte) bool {
	_, err := time.Parse(time.RFC3339, string(value))
	return err == nil
}

func isCertificates(value []byte) bool {
	_, err := x509.ParseCertificates(value)
	return err == nil
}
