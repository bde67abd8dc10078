package diagnosis

import "strings"

// DatabaseSetting is a setting of the PostgreSQL server that keyward depends on.
type DatabaseSetting struct {
	Name    string
	Warning string // the consequence of an unsafe value and its repair; empty if the value is safe
}

// checkDurability returns nothing for SQLite, which keyward configures itself.
func (f InstallationFacts) checkDurability(p ProductionFacts) []Check {
	if p.DatabaseError != nil {
		return []Check{{Name: CheckDurability, State: StateUnknown, Text: p.DatabaseError.Error()}}
	}
	if len(p.Database) == 0 {
		return nil
	}

	var unsafe []string
	var repair []Step
	text := "PostgreSQL's durability settings are safe"
	for _, setting := range p.Database {
		switch {
		case setting.Warning == "":
		case setting.Name == "synchronous_standby_names" && f.Data != "": // a single host needs no standby
			text += " for a single server; without a synchronous standby, a failover can lose keys"
		default:
			unsafe = append(unsafe, setting.Name)
			repair = append(repair, Step{Purpose: "In PostgreSQL, " + setting.Warning + "."})
		}
	}

	if len(unsafe) > 0 {
		return []Check{atRisk(CheckDurability, "PostgreSQL has unsafe settings: "+strings.Join(unsafe, ", ")+".", repair...)}
	}
	return []Check{well(CheckDurability, text)}
}

// checkStorage relies on what the last backup observed, so a hung file server cannot block it.
func (f InstallationFacts) checkStorage() Check {
	switch {
	case f.Backup == nil || f.Backup.BesideData == nil:
		return unchecked(CheckStorage, "whether backups are on a different disk from the data")
	case *f.Backup.BesideData:
		return atRisk(CheckStorage, "The last backup is "+besideData, Step{
			Purpose: "Mount a directory from another host, and write future backups to that directory.",
		})
	default:
		return well(CheckStorage, "the last backup is not on the data directory's file system")
	}
}

const besideData = "on the same file system as the data directory, so one disk failure would destroy both."
