//go:build newest

// Package newest calls every operation that keyward serves with the newest SDK of AWS, and reports what is new there. `make newest-sdk`
// raises the SDK's modules in a temporary go.mod.
package newest

import (
	"cmp"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/organizations"
	"github.com/aws/aws-sdk-go-v2/service/resourcegroupstaggingapi"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"keyward/internal/keywardtest"
)

//go:embed calls.txt
var calls string

func TestMain(m *testing.M) {
	code := m.Run()
	keywardtest.Cleanup()
	os.Exit(code)
}

func TestNewestSDK(t *testing.T) {
	i := keywardtest.Start(t, keywardtest.Options{})
	config := i.Config()
	clients := map[string]any{
		"kms": kms.NewFromConfig(config), "cloudhsm": cloudhsmv2.NewFromConfig(config), "cloudtrail": cloudtrail.NewFromConfig(config),
		"tagging": resourcegroupstaggingapi.NewFromConfig(config), "iam": iam.NewFromConfig(config), "sts": sts.NewFromConfig(config),
		"ec2": ec2.NewFromConfig(config), "organizations": organizations.NewFromConfig(config),
	}
	r := report{T: t, Installation: i, answers: map[string]string{}, lines: map[string][]string{}}
	missing := served(t)
	for line := range strings.Lines(calls) {
		service, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		if service == "" || service == "#" {
			continue
		}
		operation, rest, _ := strings.Cut(rest, " ")
		r.call(clients[service], service+" "+operation, rest)
		delete(missing, service+" "+operation)
	}
	for operation := range missing {
		r.add("without a call in calls.txt", operation)
	}
	for service, client := range clients {
		r.compare(service, reflect.TypeOf(client), served(t))
	}
	r.print()
}

// served returns the operations in docs/reference/compatibility.md, such as "kms Encrypt", of services that have an SDK for Go. It leaves out the
// sign-in, which needs a browser.
func served(t *testing.T) map[string]bool {
	page, err := os.ReadFile("../../docs/reference/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	_, list, found := strings.Cut(string(page), "| service | operations |\n|---|---|\n")
	if !found {
		t.Fatal("docs/reference/compatibility.md has no list of operations")
	}
	list, _, _ = strings.Cut(list, "\n\n")
	all := map[string]bool{}
	for row := range strings.Lines(list) {
		cells := strings.Split(row, "|")
		for operation := range strings.SplitSeq(strings.TrimSpace(cells[2]), ", ") {
			if service := strings.Trim(cells[1], " `"); !slices.Contains([]string{"keyward", "iam-toolbox", "signin"}, service) {
				all[service+" "+operation] = true
			}
		}
	}
	return all
}

// report sorts operations by what became of them.
type report struct {
	*testing.T
	*keywardtest.Installation
	answers map[string]string   // members of answers, by name
	lines   map[string][]string // by heading
}

// The headings that need no work.
const (
	answered = "answered"
	refused  = "refused, as by AWS"
)

func (r report) add(heading, line string) { r.lines[heading] = append(r.lines[heading], line) }

// print prints the table. The test fails if there is anything to do.
func (r report) print() {
	for _, heading := range slices.Sorted(maps.Keys(r.lines)) {
		fmt.Printf("%3d %s\n", len(r.lines[heading]), heading)
		if heading == answered {
			continue
		}
		slices.Sort(r.lines[heading])
		fmt.Println("      " + strings.Join(r.lines[heading], "\n      "))
		if heading != refused {
			r.Errorf("%d %s", len(r.lines[heading]), heading)
		}
	}
}

// call calls an operation. text is its input, and the code of the error that AWS would return.
func (r report) call(client any, name, text string) {
	_, operation, _ := strings.Cut(name, " ")
	method := reflect.ValueOf(client).MethodByName(operation)
	if !method.IsValid() {
		r.add("unknown to the SDK", name)
		return
	}
	input := reflect.New(method.Type().In(1).Elem())
	text = os.Expand(text, func(member string) string {
		quoted, _ := json.Marshal(r.answers[member]) // cannot fail for a string
		return string(quoted[1 : len(quoted)-1])
	})
	d := json.NewDecoder(strings.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(input.Interface()); err != nil {
		r.Fatalf("%s: %v in %s", name, err, text)
	}
	want := strings.TrimSpace(text[d.InputOffset():])
	var results []reflect.Value
	var err error
	r.Await(name, func() bool { // clusters and HSMs become usable some time after they were created
		results = method.Call([]reflect.Value{reflect.ValueOf(r.Context()), input})
		err, _ = results[1].Interface().(error)
		return err == nil || !strings.Contains(err.Error(), "CREATE_IN_PROGRESS")
	})
	var refusal smithy.APIError
	switch {
	case err == nil && want == "":
		r.add(answered, name)
		known := maps.Clone(r.answers)
		r.remember(results[0])
		if strings.HasPrefix(operation, "Describe") || strings.HasPrefix(operation, "List") {
			maps.Copy(r.answers, known)
		}
	case errors.As(err, &refusal) && refusal.ErrorCode() == want:
		r.add(refused, name+": "+want)
	default:
		r.add("failed", fmt.Sprintf("%s: %v instead of %s", name, err, cmp.Or(want, answered)))
	}
}

// remember makes the members of an answer available to later calls.
func (r report) remember(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			r.remember(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			r.remember(v.Index(i))
		}
	case reflect.Struct:
		for field, member := range v.Fields() {
			if !field.IsExported() {
				continue
			}
			switch value := member.Interface().(type) {
			case *string:
				if value != nil {
					r.answers[field.Name] = *value
				}
			case []byte:
				r.answers[field.Name] = base64.StdEncoding.EncodeToString(value)
			default:
				r.remember(member)
			}
		}
	}
}

// compare reports operations, and members of served operations, that the SDK in go.mod lacks.
func (r report) compare(service string, client reflect.Type, served map[string]bool) {
	out, err := exec.Command("go", "mod", "download", "-json", client.Elem().PkgPath()).Output()
	var module struct{ Dir string }
	if err = cmp.Or(err, json.Unmarshal(out, &module)); err != nil {
		r.Fatal(err)
	}
	for method := range client.Methods() {
		if method.Type.NumIn() != 4 || method.Type.In(2).Kind() != reflect.Pointer {
			continue
		}
		name := service + " " + method.Name
		known := members(r.T, filepath.Join(module.Dir, "api_op_"+method.Name+".go"), method.Name+"Input")
		if known == nil {
			r.add("new operations", name)
			continue
		}
		for field := range method.Type.In(2).Elem().Fields() {
			if served[name] && field.IsExported() && !known[field.Name] {
				r.add("new members", name+" "+field.Name)
			}
		}
	}
}

// members returns the fields of a structure in a source file, or nil if the file does not exist.
func members(t *testing.T, file, structure string) map[string]bool {
	source, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	ast.Inspect(source, func(n ast.Node) bool {
		spec, ok := n.(*ast.TypeSpec)
		if !ok || spec.Name.Name != structure {
			return true
		}
		for _, field := range spec.Type.(*ast.StructType).Fields.List {
			for _, name := range field.Names {
				names[name.Name] = true
			}
		}
		return false
	})
	return names
}
