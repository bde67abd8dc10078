package diagnosis_test

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

func readSchema(t *testing.T) *jsonschema.Schema {
	t.Helper()
	text, err := os.ReadFile("../../docs/doctor.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	var schema jsonschema.Schema
	if err := json.Unmarshal(text, &schema); err != nil {
		t.Fatal(err)
	}
	return &schema
}

// Reports of all situations are valid.
func TestReportsMatchTheSchema(t *testing.T) {
	schema, err := readSchema(t).Resolve(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range diagnosistest.All(t) {
		text, err := json.Marshal(diagnosis.Diagnose(w.Facts()))
		if err != nil {
			t.Fatal(err)
		}
		var report any
		if err := json.Unmarshal(text, &report); err != nil {
			t.Fatal(err)
		}
		if err := schema.Validate(report); err != nil {
			t.Errorf("%v\n%s", err, text)
		}
	}
}

// Reports have every property of the schema, including optional ones.
func TestNoPropertyIsRemoved(t *testing.T) {
	promised := readSchema(t)
	actual, err := jsonschema.For[diagnosis.Survey](nil)
	if err != nil {
		t.Fatal(err)
	}
	compareProperties(t, promised, promised, actual)
}

func compareProperties(t *testing.T, root, promised, actual *jsonschema.Schema) {
	t.Helper()
	if promised.Items != nil {
		promised, actual = promised.Items, actual.Items
	}
	if promised.Ref == "#" { // the reports of a survey
		return
	}
	if name := promised.Ref; name != "" {
		promised = root.Defs[name[len("#/$defs/"):]]
	}
	for name, property := range promised.Properties {
		if actual.Properties[name] == nil {
			t.Errorf("reports have no %q", name)
			continue
		}
		compareProperties(t, root, property, actual.Properties[name])
	}
}
