package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/replica/stray"
	"github.com/quire-log/quire/internal/security/routeacl"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/wire"
)

const pauseNameMax = 64

// Backup handles private.BackupKey.
type Backup struct {
	*Node
	Replicas     Replicas
	Logs         *logdir.Manager
	Transactions *coordinator.Transactions
	Erasures     func(*metadata.Image) *erasedkeys.Registry
	// RequestBytesMax is socket.request.max.bytes, or less if the memory limit requires that.
	RequestBytesMax int
}

// API returns the row of the private API.
func (h *Backup) API() wire.API { return h.privateAPI(private.BackupKey, h.handle) }

func backupResult(err error) private.BackupResult {
	if err == nil {
		return private.BackupResult{}
	}
	code, _ := errorCode(err)
	return private.BackupResult{Code: code, Message: err.Error()}
}

func (h *Backup) handle(ctx context.Context, req *wire.Request) wire.Response {
	var resp private.BackupResponse
	req.Waits()
	resp.BackupResult = backupResult(h.serve(ctx, req, &resp))
	body, err := json.Marshal(resp)
	if err != nil {
		return wire.Close(err)
	}
	return wire.Reply(&private.Message{APIKey: private.BackupKey, Body: body})
}

func (h *Backup) serve(ctx context.Context, req *wire.Request, resp *private.BackupResponse) error {
	if routeacl.Needs(private.BackupKey, routeacl.Any).Check(req.Session(), routeacl.Subject{}) != nil && !asksAsReader(req) {
		return fmt.Errorf("%s needs Alter on the cluster for a backup, a restore or a mirror: %w",
			req.Session().Principal, kerr.ClusterAuthorizationFailed)
	}
	var r private.BackupRequest
	batches, err := r.Decode(req.Body)
	if err != nil {
		return fmt.Errorf("%v: %w", err, kerr.InvalidRequest)
	}
	img := h.Image()
	switch {
	case r.Op == private.BackupDescribe:
		h.describe(img, resp)
	case r.Op == private.BackupMetadata:
		resp.MetadataOffset, resp.OutOfService = int64(img.Offset()), brokersOutOfService(img)
	case r.Op == private.BackupUsers:
		h.Audit.Backup(req.Session(), "read the SCRAM credentials")
		for c := range img.ScramCredentials() {
			resp.Users = append(resp.Users, private.ScramCredential{
				User: c.Name, Mechanism: c.Mechanism, Iterations: c.Iterations, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey,
			})
		}
	case r.Op == private.BackupLogins:
		resp.Principal = req.Session().Principal.String()
		for c := range img.ScramCredentials() {
			version := private.ScramCredential{StoredKey: c.StoredKey, ServerKey: c.ServerKey}.Version()
			resp.Logins = append(resp.Logins, private.Login{User: c.Name, Mechanism: c.Mechanism, Version: version})
		}
	case r.Op == private.BackupErasures:
		return h.listErasures(img, r.Topic, resp)
	case r.Op == private.BackupPause && len(r.Pause) <= pauseNameMax:
		h.Audit.Backup(req.Session(), "pause commits for "+r.Pause)
		return h.Transactions.PauseCommits(ctx, r.Pause)
	case r.Op == private.BackupResume:
		return h.Transactions.ResumeCommits(r.Pause)
	case r.Op == private.BackupRevisions:
		resp.Revisions, err = h.revisions(r.Logs)
		return err
	case r.Op == private.BackupWrite:
		resp.Writes = h.restore(ctx, req, img, r.Writes, batches)
	case r.Op == private.BackupStrays:
		return h.describeStrays(ctx, img, r.Tail.Directory, resp)
	case r.Op == private.BackupTail:
		return h.readTail(req, img, r.Tail, resp)
	case r.Op == private.BackupFilter && len(r.Writes) == 1 && r.Writes[0].Partition >= 0:
		resp.Batches, _ = h.Erasures(img).Of(r.Writes[0].TopicID).Filter(r.Writes[0].Partition).Batches(batches[0])
	default:
		return fmt.Errorf("unknown backup operation %.64q: %w", r.Op, kerr.InvalidRequest)
	}
	return nil
}

// asksAsReader reports whether a request is for the erase requests of a topic that its sender may read, and so may have copied.
func asksAsReader(req *wire.Request) bool {
	const bodyBytesMax = 1 << 10
	if len(req.Body) > bodyBytesMax {
		return false
	}
	var r private.BackupRequest
	if _, err := r.Decode(req.Body); err != nil || r.Op != private.BackupErasures || r.Topic == "" {
		return false
	}
	return routeacl.Needs(private.BackupKey, r.Op).Check(req.Session(), routeacl.Subject{Topic: r.Topic}) == nil
}

func (h *Backup) describe(img *metadata.Image, resp *private.BackupResponse) {
	resp.RequestBytesMax = h.RequestBytesMax
	resp.Brokers = max(len(slices.Collect(img.Brokers())), 1)
	resp.Names = img.MirrorNames()
	erased, erasures := map[kmeta.UUID]int64{}, h.Erasures(img)
	for _, r := range erasures.Requests {
		erased[r.TopicID] = max(erased[r.TopicID], r.Time)
	}
	losses := map[string]map[int32]string{}
	for _, l := range img.Losses() {
		if losses[l.TopicID] == nil {
			losses[l.TopicID] = map[int32]string{}
		}
		losses[l.TopicID][l.Partition] = l.ID
	}
	for t := range img.Topics() {
		topic := private.BackupTopic{Name: t.Name, ID: t.ID, Mirror: img.Mirror(t), Erased: erased[t.ID], Losses: losses[t.ID.String()]}
		topic.Erasures = erasures.Of(t.ID).Fingerprint()
		for _, o := range img.Originals(t.Name) {
			topic.Originals = append(topic.Originals,
				private.Original{Name: o.Name, ID: o.ID, DeadLetters: o.DeadLetters, Shared: o.Shared})
		}
		if origin, closed := img.Restoring(t); closed {
			topic.Origin = &origin
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

func (h *Backup) listErasures(img *metadata.Image, topic string, resp *private.BackupResponse) error {
	resp.Erasures = map[string]json.RawMessage{}
	for _, r := range h.Erasures(img).Requests {
		if topic != "" && r.Topic != topic {
			continue
		}
		text, err := json.Marshal(r)
		if err != nil {
			return err
		}
		resp.Erasures[r.ID] = text
	}
	return nil
}

func brokersOutOfService(img *metadata.Image) (ids []int32) {
	for b := range img.Brokers() {
		if img.IsUnfit(b.ID) {
			ids = append(ids, b.ID)
		}
	}
	for t := range img.Topics() {
		ids = slices.DeleteFunc(ids, func(id int32) bool {
			return slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Leader == id })
		})
	}
	return ids
}

// describeStrays also lists what it has found if some directories cannot be read.
func (h *Backup) describeStrays(ctx context.Context, img *metadata.Image, after string, resp *private.BackupResponse) error {
	all, failure := h.Logs.LeftoversAfter(after, private.StraysPerPage)
	if len(all) == private.StraysPerPage {
		resp.Next.Directory = all[len(all)-1].Dir.Name()
	}
	for _, l := range all {
		if l.Kind != logfile.DirStray {
			continue
		}
		d := private.StrayDirectory{Path: l.Dir.Name(), TopicID: l.TopicID.String(), Partition: l.Partition.Partition}
		if l.IsTail() {
			loss, err := stray.DescribeTail(ctx, img, l)
			if err == nil {
				d.SetAside, err = json.Marshal(loss)
			}
			failure = cmp.Or(failure, err)
		}
		failure = cmp.Or(failure, l.Err)
		resp.Directories = append(resp.Directories, d)
	}
	return failure
}

// readTail reads only from a directory that logdir lists as a stray.
func (h *Backup) readTail(req *wire.Request, img *metadata.Image, at private.TailPosition, resp *private.BackupResponse) error {
	tail, err := h.Logs.Stray(path.Base(at.Directory))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%.300q: %w", at.Directory, kerr.LogDirNotFound)
	case err != nil || at.Byte < 0:
		return errors.Join(fmt.Errorf("this broker has no records in %.300q: %w", at.Directory, kerr.InvalidRequest), err)
	case img.TopicByID(tail.TopicID) == nil: // its erase requests are not known
		return fmt.Errorf("the topic of %s is unknown: %w", tail.Dir.Name(), kerr.InvalidRequest)
	}
	if at.Byte == 0 {
		h.Audit.Backup(req.Session(), "read the records in "+tail.Dir.Name())
	}
	batches, next, err := tail.ReadTail(at)
	resp.Batches, _ = h.Erasures(img).Of(tail.TopicID).Filter(tail.Partition.Partition).Batches(batches)
	resp.Next = next
	return err
}

func (h *Backup) revisions(logs []private.BackupLog) (all []private.LogRevision, _ error) {
	for _, l := range logs {
		p := h.Replicas.PartitionByID(l.TopicID, l.Partition)
		if p == nil {
			return nil, fmt.Errorf("partition %d of topic %s: %w", l.Partition, kmeta.UUID(l.TopicID), kerr.NotLeaderForPartition)
		}
		log := p.Log()
		if err := p.CheckLeader(replica.Epoch(l.LeaderEpoch)); err != nil {
			return nil, err
		}
		if log == nil {
			return nil, fmt.Errorf("%s: %w", p.TopicPartition(), kerr.NotLeaderForPartition)
		}
		r := log.Revision()
		all = append(all, private.LogRevision{History: fmt.Sprintf("%s.%d", r.Opened, r.Truncations), Rewrites: r.Rewrites})
	}
	return all, nil
}
