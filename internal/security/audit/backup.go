package audit

import "github.com/quire-log/quire/internal/security/acl"

// Backup records a step of a backup or a restore that a client was allowed to take.
func (l *Log) Backup(s acl.Session, step string) {
	if l != nil {
		l.write(nil, "backup", s.Host, "principal", clip(s.Principal.String()), "clientId", clip(s.ClientID), "request", clip(step))
	}
}

// SchemaChange records a request whose change was appended to the schema registry's topic. One that is not known to be committed may still
// take effect.
func (l *Log) SchemaChange(s acl.Session, request string, committed bool) {
	if l == nil {
		return
	}
	event := "schema"
	if !committed {
		event = "schema-unknown"
	}
	l.write(nil, event, s.Host, "principal", clip(s.Principal.String()), "request", clip(request))
}
