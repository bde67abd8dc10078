// Command release builds everything that a release of keyward consists of: archives with the binary, Debian packages, container
// images, the Helm chart, bills of materials and their checksums. `make release` runs it. It needs Go, git, a C compiler for each Linux target, this
// repository, and cosign if it signs. Once Go has the modules, only govulncheck and a key in a KMS use the network.
//
// The same commit and the same versions of Go, the C compiler and its glibc give the same bytes, in any folder and at any time.
package main

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Files that each release has.
const (
	sumsName = "SHA256SUMS"
	// statusName says whether the release is signed and was checked for vulnerabilities. The checksums leave it out, so that they
	// depend on neither.
	statusName = "STATUS.txt"
)

// options are the flags.
type options struct {
	source, out   string
	targets       []string
	key, database string
}

func main() {
	var o options
	flag.StringVar(&o.source, "source", ".", "the repository's `folder`")
	flag.StringVar(&o.out, "out", "dist/release", "the `folder` for the artefacts; an existing one is replaced")
	targets := flag.String("targets", "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64", "the `systems` to build for")
	flag.StringVar(&o.key, "key", "", "sign the checksums with this `key` of cosign (default: unsigned)")
	flag.StringVar(&o.database, "vulndb", "off", "the `URL` of govulncheck's database, or off")
	onlyCheck := flag.Bool("only-vulncheck", false, "build nothing, and fail unless govulncheck runs and finds no vulnerability")
	flag.Parse()
	o.targets = strings.Split(*targets, ",")
	var err error
	if *onlyCheck {
		err = (&release{source: o.source}).checkVulnerabilities(o.database, o.targets)
	} else {
		err = run(o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func run(o options) error {
	if err := cmp.Or(refuseOthersFiles(o.out), checkCompilers(o.targets), checkCosign(o.key)); err != nil {
		return err
	}
	r, err := describe(o.source)
	if err != nil {
		return err
	}
	checked := r.checkVulnerabilities(o.database, o.targets)
	if checked != nil && !errors.Is(checked, errNotChecked) {
		return checked
	}
	var binaries []binary
	for _, target := range o.targets {
		b, err := r.build(target)
		if err != nil {
			return fmt.Errorf("building for %s: %w", target, err)
		}
		binaries = append(binaries, b)
	}
	artefacts, err := r.pack(binaries)
	if err != nil {
		return err
	}
	if o.key != "" {
		signature, err := sign(artefacts[0], o.key)
		if err != nil {
			return err
		}
		artefacts = append(artefacts, signature)
	}
	status := r.status(o.key != "", checked)
	if err := write(o.out, append(artefacts, artefact{statusName, []byte(status)})); err != nil {
		return err
	}
	fmt.Print("\n", status)
	return nil
}

// status returns the text of statusName. checked is the result of checkVulnerabilities.
func (r *release) status(signed bool, checked error) string {
	kind := "a release"
	if r.version != r.number {
		kind = "a development build, not a release"
	}
	signature := "These files are UNSIGNED: no key was given."
	if signed {
		signature = sumsName + " is signed in " + signatureName + "."
	}
	vulnerabilities := "govulncheck found no call of vulnerable Go code on " + time.Now().UTC().Format(time.DateOnly) + "."
	if checked != nil {
		vulnerabilities = "These files were " + checked.Error() + "."
	}
	return fmt.Sprintf("keyward %s (commit %s) is %s.\n%s\n%s\n", r.version, r.commit, kind, signature, vulnerabilities)
}

// artefact is a file of the release.
type artefact struct {
	name string
	data []byte
}

// pack makes all artefacts from the binaries. The first one is the checksums.
func (r *release) pack(binaries []binary) (all []artefact, err error) {
	var images []image
	for _, b := range binaries {
		archive, err := r.archive(b)
		if err != nil {
			return nil, err
		}
		bill, err := r.billOfMaterials(b)
		if err != nil {
			return nil, err
		}
		all = append(all, archive, bill)
		if b.os != "linux" {
			continue
		}
		deb, err := r.debianPackage(b)
		if err != nil {
			return nil, err
		}
		image, err := r.image(b)
		if err != nil {
			return nil, err
		}
		images = append(images, image)
		loadable, err := r.layout(fmt.Sprintf("keyward_%s_image_%s.tar", r.number, b.arch), image)
		if err != nil {
			return nil, err
		}
		all = append(all, deb, loadable)
	}
	if len(images) > 0 {
		both, err := r.layout(fmt.Sprintf("keyward_%s_image.tar", r.number), images...)
		if err != nil {
			return nil, err
		}
		chart, err := r.chart()
		if err != nil {
			return nil, err
		}
		all = append(all, both, chart)
		for _, name := range []string{"compose.yaml", "kubernetes.yaml", "kubernetes-hsms.yaml"} { // examples of how to run the image
			all = append(all, artefact{name, bytes.ReplaceAll(embedded(name), []byte("VERSION"), []byte(r.number))})
		}
	}
	slices.SortFunc(all, func(a, b artefact) int { return strings.Compare(a.name, b.name) })
	var sums bytes.Buffer
	for _, a := range all {
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(a.data), a.name)
	}
	// The checksums are written first: they mark the folder as a release, also if writing the others is interrupted.
	return append([]artefact{{sumsName, sums.Bytes()}}, all...), nil
}

// archive packs the binary and the documentation for unpacking by hand.
func (r *release) archive(b binary) (artefact, error) {
	name := fmt.Sprintf("keyward_%s_%s_%s", r.version, b.os, b.arch)
	contents := []file{
		{name: name + "/keyward", mode: 0o755, data: b.program},
		{name: name + "/keyward-device", mode: 0o755, data: b.device},
		{name: name + "/LICENSE", mode: 0o644, data: r.license},
		{name: name + "/LICENSES-OF-LIBRARIES", mode: 0o644, data: licenses(b.components...)},
	}
	if b.library != nil {
		contents = append(contents, file{name: name + "/" + libraryName, mode: 0o644, data: b.library})
	}
	for _, page := range r.pages {
		contents = append(contents, file{name: name + "/" + page.name, mode: 0o644, data: page.data})
	}
	data, err := r.tarGz(contents)
	return artefact{name + ".tar.gz", data}, err
}

// write replaces the folder dir with the artefacts.
func write(dir string, artefacts []artefact) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, a := range artefacts {
		if err := os.WriteFile(filepath.Join(dir, a.name), a.data, 0o644); err != nil {
			return err
		}
		fmt.Println(filepath.Join(dir, a.name))
	}
	return nil
}

// refuseOthersFiles returns an error if dir has files but no release, so that a wrong -out deletes nothing.
func refuseOthersFiles(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) || err == nil && len(entries) == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, sumsName)); err != nil {
		return fmt.Errorf("%s has files that are not a release: choose another folder with -out", dir)
	}
	return nil
}
