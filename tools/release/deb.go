package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
)

const debianDescription = `key management service that is compatible with AWS KMS
Programs that use AWS KMS, such as the AWS CLI, the SDKs, Terraform and SOPS,
work with keyward once their endpoint is changed. Keys can be in custom key
stores, which are clusters of HSMs. These HSMs are software: processes that
behave like hardware security modules.`

// debianPackage makes the package for Debian and Ubuntu.
func (r *release) debianPackage(b binary) (_ artefact, err error) {
	content, err := r.debianContent(b)
	if err != nil {
		return artefact{}, err
	}

	// nfpm reads only from disk.
	dir, err := os.MkdirTemp("", "keyward-deb")
	if err != nil {
		return artefact{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := os.CopyFS(dir, embeddedFiles); err != nil {
		return artefact{}, err
	}

	info := r.debianInfo(b, filepath.Join(dir, "files"))
	for n, f := range content {
		entry := &files.Content{
			Source:      filepath.Join(dir, strconv.Itoa(n)),
			Destination: "/" + f.name,
			FileInfo:    &files.ContentFileInfo{Mode: fs.FileMode(f.mode), MTime: r.made},
		}
		if err := os.WriteFile(entry.Source, f.data, 0o600); err != nil {
			return artefact{}, err
		}

		if f.link != "" {
			entry.Type, entry.Source = files.TypeSymlink, f.link
		} else if strings.HasPrefix(f.name, "etc/") {
			entry.Type = files.TypeConfig // dpkg preserves local changes
		}
		info.Contents = append(info.Contents, entry)
	}

	var out bytes.Buffer
	err = deb.Default.Package(info, &out)
	return artefact{fmt.Sprintf("keyward_%s_%s.deb", r.version, b.arch), out.Bytes()}, err
}

// debianInfo describes the package without its content. scripts is a directory.
func (r *release) debianInfo(b binary, scripts string) *nfpm.Info {
	return &nfpm.Info{
		Name:            "keyward",
		Version:         r.debianVersion(),
		Platform:        b.os,
		Arch:            b.arch,
		Maintainer:      r.author,
		Section:         "admin",
		Description:     debianDescription,
		MTime:           r.made,
		DisableGlobbing: true,
		Overridables: nfpm.Overridables{
			Depends:    []string{"adduser", "logrotate"},
			Recommends: []string{"ca-certificates", fmt.Sprintf("libc6 (>= 2.%d)", glibcMinor)},
			Suggests:   []string{"awscli"},
			Scripts: nfpm.Scripts{
				PostInstall: filepath.Join(scripts, "postinst"),
				PreRemove:   filepath.Join(scripts, "prerm"),
				PostRemove:  filepath.Join(scripts, "postrm"),
			},
		},
	}
}

func (r *release) debianContent(b binary) ([]file, error) {
	const doc = "usr/share/doc/keyward/"
	manual, err := compress(r.manual, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	changes, err := compress(r.debianChanges(), gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	content := []file{
		{name: "usr/bin/keyward", mode: 0o755, data: b.program},
		{name: "usr/bin/keyward-device", mode: 0o755, data: b.device},
		{name: "usr/lib/keyward/" + libraryName, mode: 0o644, data: b.library},
		{name: "usr/lib/systemd/system/keyward.service", mode: 0o644, data: embedded("keyward.service")},
		{name: "usr/lib/systemd/system/keyward-node.service", mode: 0o644, data: embedded("keyward-node.service")},
		{name: "usr/lib/systemd/system/keyward-xks-proxy.service", mode: 0o644, data: embedded("keyward-xks-proxy.service")},
		{name: "usr/lib/systemd/system/keyward-continuous-backup.service", mode: 0o644, data: embedded("keyward-continuous-backup.service")},
		{name: "usr/lib/systemd/system/keyward-backup.service", mode: 0o644, data: embedded("keyward-backup.service")},
		{name: "usr/lib/systemd/system/keyward-backup.timer", mode: 0o644, data: embedded("keyward-backup.timer")},
		{name: "usr/lib/systemd/system/keyward-events.service", mode: 0o644, data: embedded("keyward-events.service")},
		{name: "usr/lib/systemd/system/keyward-node-events.service", mode: 0o644, data: embedded("keyward-node-events.service")},
		{name: "usr/lib/systemd/system/keyward-node-continuous-backup.service", mode: 0o644, data: embedded("keyward-node-continuous-backup.service")},
		{name: "usr/lib/systemd/system/keyward-node-backup.service", mode: 0o644, data: embedded("keyward-node-backup.service")},
		{name: "usr/lib/systemd/system/keyward-node-backup.timer", mode: 0o644, data: embedded("keyward-node-backup.timer")},
		{name: "usr/share/keyward/systemd/device.conf", mode: 0o644, data: embedded("device.conf")},
		{name: "usr/share/keyward/systemd/tpm.conf", mode: 0o644, data: embedded("tpm.conf")},
		{name: "etc/default/keyward", mode: 0o644, data: embedded("default")},
		{name: "etc/default/keyward-backup", mode: 0o644, data: embedded("default-backup")},
		{name: "etc/logrotate.d/keyward", mode: 0o644, data: embedded("logrotate")},
		{name: "etc/needrestart/conf.d/keyward.conf", mode: 0o644, data: embedded("needrestart.conf")},
		{name: "usr/share/man/man1/keyward.1.gz", mode: 0o644, data: manual},
		{name: "usr/share/bash-completion/completions/keyward", mode: 0o644, data: r.completions["bash"]},
		{name: "usr/share/zsh/vendor-completions/_keyward", mode: 0o644, data: r.completions["zsh"]},
		{name: "usr/share/fish/vendor_completions.d/keyward.fish", mode: 0o644, data: r.completions["fish"]},
		{name: "usr/share/lintian/overrides/keyward", mode: 0o644, data: embedded("lintian-overrides")},
		// /etc/default/keyward-backup refers to this path. Changing a conffile would make upgrades prompt.
		{name: doc + "docs/backup.md", mode: 0o777, link: "operations/backup.md"},
		{name: doc + "LICENSE", mode: 0o777, link: "copyright"}, // the README links to it
		{name: doc + "changelog.gz", mode: 0o644, data: changes},
		{name: doc + "copyright", mode: 0o644, data: bytes.Join([][]byte{embedded("copyright"), licenses(b.components...)}, nil)},
	}
	for _, page := range r.pages {
		name := doc + page.name
		if path.Dir(page.name) == "docs" && path.Ext(page.name) != ".md" { // alert rules, dashboards and schemas
			// Programs must not need files in /usr/share/doc (Debian Policy, "Additional documentation").
			name = "usr/share/keyward/" + path.Base(page.name)
			content = append(content, file{name: doc + page.name, mode: 0o777, link: "../../../keyward/" + path.Base(page.name)})
		}
		content = append(content, file{name: name, mode: 0o644, data: page.data})
	}
	return content, nil
}

// debianChanges returns the changelog in Debian's format. It points to CHANGELOG.md, which is in the package too.
func (r *release) debianChanges() []byte {
	return fmt.Appendf(nil, "keyward (%s) unstable; urgency=medium\n\n  * CHANGELOG.md lists the changes.\n\n -- %s  %s\n",
		r.debianVersion(), r.author, r.made.Format(time.RFC1123Z))
}
