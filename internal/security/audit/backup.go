package audit

import "github.com/quire-log/quire/internal/security/acl"

// Backup records a step of a backup or a restore that a client was allowed to take.
func (l *Log) Backup(s acl.Session, step string) {
	if l != nil {
		l.write(nil, "backup", s.Host, "principal", clip(s.Principal.String()), "clientId", clip(s.ClientID), "request", clip(step))
	}
}

// SchemaChange records a request that changed the schema registry.
func (l *Log) SchemaChange(s acl.Session, request string) {
	if l != nil {
		l.write(nil, "schema", s.Host, "principal", clip(s.Principal.String()), "request", clip(request))
	}
}
