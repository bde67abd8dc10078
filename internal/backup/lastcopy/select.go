package lastcopy

import "slices"

// File is an older backup file that retention is about to remove.
type File struct {
	Path string
	// Sound is false if the file is incomplete, or has failed its verification.
	Sound bool
	// Copies is nil if the file cannot be read.
	Copies Copies
}

// Select returns the files that must stay, by path, with the keys that need them. newest is a backup
// that stays in any case, and files are sorted newest first.
//
// Each piece of an existing key's material keeps its best copy in a sound file, and its best copy
// in any other file if that is better still. The newest among equals wins, so that concurrent
// writers agree. What cannot be examined stays while it might have a key that no backup restores.
func Select(newest Inventory, files []File) map[string][]Key {
	holders := bestCopies(newest, files)

	byID := make(map[BackingKey][]Key)
	doubtful := make(map[string][]Key) // by account
	restorable := usableKeys(newest.Copies)
	for _, k := range newest.Keys {
		byID[k.BackingKey] = append(byID[k.BackingKey], k)
		if !restorable[k.BackingKey] {
			doubtful[k.Account] = append(doubtful[k.Account], k)
		}
	}

	needed := make(map[string]map[string]bool) // the ARNs for each path
	for _, f := range files {
		needed[f.Path] = make(map[string]bool)
	}
	for m, paths := range holders {
		keys := byID[m.BackingKey]
		if m.Unlisted != "" {
			keys = doubtful[m.Account]
		}
		for _, path := range paths {
			for _, k := range keys {
				needed[path][k.ARN] = true
			}
		}
	}

	kept := make(map[string][]Key)
	for _, f := range files {
		for _, k := range newest.Keys {
			if needed[f.Path][k.ARN] || f.Copies == nil && !restorable[k.BackingKey] {
				kept[f.Path] = append(kept[f.Path], k)
			}
		}
	}
	return kept
}

// bestCopies returns the paths of the files that improve on the newest backup.
func bestCopies(newest Inventory, files []File) map[Material][]string {
	holders := make(map[Material][]string)
	best := make(Copies)

	for _, sound := range []bool{true, false} {
		winners := make(map[Material]string)
		for _, f := range slices.DeleteFunc(slices.Clone(files), func(f File) bool { return f.Sound != sound }) {
			for m, quality := range f.Copies {
				if quality > max(newest.Copies[m], best[m]) {
					best[m] = quality
					winners[m] = f.Path
				}
			}
		}

		for m, path := range winners {
			holders[m] = append(holders[m], path)
		}
	}
	return holders
}

func usableKeys(copies Copies) map[BackingKey]bool {
	usable := make(map[BackingKey]bool)
	for m, quality := range copies {
		if quality == Usable {
			usable[m.BackingKey] = true
		}
	}
	return usable
}
