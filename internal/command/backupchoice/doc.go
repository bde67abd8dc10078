// Package backupchoice chooses the backup in a directory, for `admin restore` and `setup --restore`.
package backupchoice
