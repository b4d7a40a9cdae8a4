// Package backup is `quire backup`: the flags, questions and output around package internal/backup.
package backup
