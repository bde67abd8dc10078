package installation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/fault"
	"keyward/internal/operator"
)

// maxBackupFiles limits the list of files. It is more than a year of hourly backups. Backups do not remove files that have left the list.
const maxBackupFiles = 10_000

// AddFile implements operator.Backups.
func (b backups) AddFile(ctx context.Context, f operator.BackupFile) error {
	err := b.changePlaces(ctx, func(places []operator.BackupFile) []operator.BackupFile {
		if slices.ContainsFunc(places, func(p operator.BackupFile) bool { return p.ID == f.ID }) {
			return places
		}
		return append(places, f)
	})
	if fault.UnlessNoProof(err) != nil { // the ID alone lets a later backup remove the file
		return err
	}
	for {
		old, err := b.DB.InitSetting(ctx, backupFilesSetting, []byte(f.ID))
		ids := strings.Fields(string(old))
		if err != nil || slices.Contains(ids, f.ID) {
			return err
		}
		ids = append(ids[max(0, len(ids)+1-maxBackupFiles):], f.ID)
		if err := b.DB.ReplaceSetting(ctx, backupFilesSetting, old, []byte(strings.Join(ids, " "))); !errors.Is(err, fault.ErrConflict) {
			return err
		}
	}
}

// BackupFiles returns the IDs of the installation's backup files, oldest first. Some of the files may not exist.
func (i *Installation) BackupFiles(ctx context.Context) ([]string, error) {
	ids, err := i.DB.Setting(ctx, backupFilesSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}
	return strings.Fields(string(ids)), err
}

// ResetBackupFiles replaces the list of a restored installation, which has the original's files, by the ID of the restored file.
func (i *Installation) ResetBackupFiles(ctx context.Context, id string) error {
	if id == "" { // a file of an earlier release
		return i.DB.RemoveSetting(ctx, nil, backupFilesSetting)
	}
	return i.DB.PutSetting(ctx, backupFilesSetting, []byte(id))
}

// NoteRemoved implements operator.Backups. The files keep an entry, which distinguishes them from those of earlier releases.
func (b backups) NoteRemoved(ctx context.Context, ids []string) error {
	return b.changePlaces(ctx, func(places []operator.BackupFile) []operator.BackupFile {
		for _, id := range ids {
			removed := operator.BackupFile{ID: id, Removed: true}
			if n := slices.IndexFunc(places, func(f operator.BackupFile) bool { return f.ID == id }); n >= 0 {
				removed.Place = places[n].Place
				places = slices.Delete(places, n, n+1)
			}
			if slices.ContainsFunc(places, func(f operator.BackupFile) bool { return f.Place == removed.Place }) {
				removed.Place = ""
			}
			places = append(places, removed)
		}
		return places
	})
}

// changePlaces changes filePlacesSetting. It calls change again if another node has changed it meanwhile.
func (b backups) changePlaces(ctx context.Context, change func([]operator.BackupFile) []operator.BackupFile) error {
	for {
		var places []operator.BackupFile
		old, err := b.DB.InitSetting(ctx, filePlacesSetting, []byte("[]"))
		if err != nil {
			return err
		}
		if err := json.Unmarshal(old, &places); err != nil { // without integrity protection
			return fmt.Errorf("reading the setting %q: %w: %w", filePlacesSetting, fault.ErrNoProof, err)
		}
		places = change(places)
		for len(places) > maxBackupFiles { // removed files go first
			i := max(0, slices.IndexFunc(places, func(p operator.BackupFile) bool { return p.Removed }))
			places = slices.Delete(places, i, i+1)
		}
		text, err := json.Marshal(places)
		if err == nil {
			err = b.DB.ReplaceSetting(ctx, filePlacesSetting, old, text)
		}
		if !errors.Is(err, fault.ErrConflict) {
			return err
		}
	}
}

// Files implements operator.Backups. A restored installation also lists the files that its original had written until then.
func (b backups) Files(ctx context.Context) (files []operator.BackupFile, err error) {
	ids, err := b.BackupFiles(ctx) // first, because AddFile stores the ID last
	if err != nil {
		return nil, err
	}
	var places []operator.BackupFile
	if err := b.readJSON(ctx, filePlacesSetting, &places); err != nil {
		return nil, err
	}
	placed := make(map[string]bool)
	for _, p := range places {
		if placed[p.ID] = true; !p.Removed || p.Place != "" {
			files = append(files, p)
		}
	}
	for _, id := range ids {
		if !placed[id] {
			files = append(files, operator.BackupFile{ID: id})
		}
	}
	continuous, _, err := readRebuildable[continuousRuns](ctx, b.Installation, runsSetting)
	return append(files, continuous.Places...), err
}
