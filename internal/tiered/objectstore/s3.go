package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	minio "github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// attempts is how often the SDK tries a request. Callers retry later.
const attempts = 3

// A bucket is a Store in S3 or a compatible server.
type bucket struct {
	client       *minio.Core
	transport    *http.Transport
	versions     versionWatch
	credentials  *credentialChain
	encryption   encrypt.ServerSide // nil: the bucket's default
	name, prefix string
	checks       atomic.Int32 // an uploadCheck
}

// openBucket opens the store of a URL of the form
// s3://BUCKET/PREFIX?endpoint=URL&region=NAME&path-style=BOOL&sse=ALGORITHM&sse-kms-key-id=KEY.
func openBucket(u *url.URL) (Store, error) {
	query, err := url.ParseQuery(u.RawQuery)
	if err = cmp.Or(err, s3utils.CheckValidBucketName(u.Host)); err != nil {
		return nil, err
	}
	if err := checkParameters(query); err != nil {
		return nil, err
	}
	explicit := cmp.Or(query.Get("endpoint"), os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
	endpoint, err := url.Parse(cmp.Or(explicit, "https://s3.amazonaws.com"))
	if err != nil || !validEndpoint(endpoint) {
		return nil, errors.New("the endpoint must be http://HOST[:PORT] or https://HOST[:PORT]")
	}
	lookups := map[string]minio.BucketLookupType{"": minio.BucketLookupAuto, "true": minio.BucketLookupPath, "false": minio.BucketLookupDNS}
	lookup, ok := lookups[query.Get("path-style")]
	if !ok {
		return nil, errors.New("path-style must be true or false")
	}
	b := &bucket{name: u.Host, prefix: strings.Trim(u.Path, "/")}
	b.checks.Store(int32(firstUploadCheck(endpoint.Hostname())))
	secure := endpoint.Scheme == "https"
	if b.transport, err = minio.DefaultTransport(secure); err != nil {
		return nil, err
	}
	if b.encryption, err = parseEncryption(query.Get("sse"), query.Get("sse-kms-key-id")); err != nil {
		return nil, err
	}
	b.credentials = newCredentialChain(b.transport)
	b.versions.RoundTripper = b.transport
	b.client, err = minio.NewCore(endpoint.Host, &minio.Options{
		Creds: credentials.New(b.credentials), Secure: secure, Transport: &b.versions, BucketLookup: lookup, MaxRetries: attempts,
		Region: cmp.Or(query.Get("region"), s3utils.GetRegionFromURL(*endpoint), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
	})
	if err != nil {
		return nil, err
	}
	// The SDK derives an AWS host from the region. By default it takes the dual-stack host, which bypasses a VPC endpoint.
	b.client.SetS3EnableDualstack(explicit == "" || strings.Contains(endpoint.Host, ".dualstack."))
	return b, nil
}

func checkParameters(query url.Values) error {
	for name, values := range query {
		if !slices.Contains([]string{"endpoint", "region", "path-style", "sse", "sse-kms-key-id"}, name) {
			return fmt.Errorf("unknown parameter %q: expected endpoint, region, path-style, sse or sse-kms-key-id", name)
		}
		if len(values) > 1 || values[0] == "" {
			return fmt.Errorf("the parameter %s is empty or repeated", name)
		}
		if strings.Contains(values[0], "=") {
			return fmt.Errorf(`the value of %s has a "=": separate parameters with "&"`, name)
		}
	}
	return nil
}

func validEndpoint(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Hostname() != "" && strings.Trim(u.Path, "/") == ""
}

// OpenInMemory is Open for an s3:// URL whose requests all go to server, and never to the network. It is for simulations.
func OpenInMemory(address string, server http.RoundTripper) (Store, error) {
	s, err := Open(address, nil)
	if b, ok := s.(*bucket); ok {
		b.transport.RegisterProtocol("http", server)
		b.transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }
	}
	return s, err
}

// An encryption asks the server to encrypt an object. The SDK's own types lack aws:kms:dsse.
type encryption struct{ algorithm, keyID string }

func parseEncryption(algorithm, keyID string) (encrypt.ServerSide, error) {
	kms := algorithm == "aws:kms" || algorithm == "aws:kms:dsse"
	switch {
	case !kms && algorithm != "" && algorithm != "AES256":
		return nil, errors.New("sse must be AES256, aws:kms or aws:kms:dsse")
	case !kms && keyID != "":
		return nil, errors.New("sse-kms-key-id needs sse=aws:kms or sse=aws:kms:dsse")
	case algorithm == "":
		return nil, nil
	}
	return encryption{algorithm, keyID}, nil
}

func (e encryption) Type() encrypt.Type {
	if e.algorithm == "AES256" {
		return encrypt.S3
	}
	return encrypt.KMS
}

func (e encryption) Marshal(h http.Header) {
	h.Set(encrypt.SseGenericHeader, e.algorithm)
	if e.keyID != "" {
		h.Set(encrypt.SseKmsKeyID, e.keyID)
	}
}

// run runs call with the stall timeout. If the server answers 403 to an unsigned request, the error says why there were no credentials.
func (b *bucket) run(ctx context.Context, verb, key string, call func(ctx context.Context, progress func()) error) error {
	err := withStallTimeout(ctx, verb, "s3://"+path.Join(b.name, b.prefix, key), call)
	if refusal, _ := errors.AsType[minio.ErrorResponse](err); refusal.StatusCode == http.StatusForbidden {
		if why := b.credentials.unsigned.Load(); why != nil {
			return fmt.Errorf("%w (%s)", err, *why)
		}
	}
	return err
}

// readBack downloads an object in one request, and checks its size and checksum.
func (b *bucket) readBack(ctx context.Context, key string, size int64, checksum uint32) error {
	return b.run(ctx, "verifying", key, func(ctx context.Context, progress func()) error {
		body, _, _, err := b.client.GetObject(ctx, b.name, path.Join(b.prefix, key), minio.GetObjectOptions{})
		if err != nil {
			return err
		}
		crc := crc32.New(crc32.MakeTable(crc32.Castagnoli))
		n, err := io.CopyBuffer(crc, io.LimitReader(progressReader{body, progress}, size+1), make([]byte, 256<<10))
		if err == nil && (n != size || crc.Sum32() != checksum) {
			err = fmt.Errorf("it was stored with checksum %08x and %d bytes instead of %08x and %d", crc.Sum32(), n, checksum, size)
		}
		return errors.Join(err, body.Close())
	})
}

// Read implements Store. S3 can answer Access Denied for a missing object. If the owner object is readable, the permissions
// are in order, and Read reports the object as missing.
func (b *bucket) Read(ctx context.Context, key string, pos int64, parts ...[]byte) error {
	err := b.read(ctx, key, pos, parts...)
	refusal, _ := errors.AsType[minio.ErrorResponse](err)
	deniedByKMS := strings.Contains(strings.ToLower(refusal.Message), "kms") // then the object exists, since it has an encryption key
	switch {
	case refusal.Code != minio.AccessDenied || deniedByKMS:
		return err
	case key != OwnerKey && b.read(ctx, OwnerKey, 0, []byte{0}) == nil:
		return DamagedError{fmt.Errorf(
			"%w (other objects can be read, so this one is missing; with the permission s3:ListBucket, S3 would say so)", err)}
	}
	return fmt.Errorf("%w (%w)", err, ErrDeniedOrMissing)
}

func (b *bucket) read(ctx context.Context, key string, pos int64, parts ...[]byte) error {
	return b.run(ctx, "reading", key, func(ctx context.Context, progress func()) error {
		var o minio.GetObjectOptions
		end := pos
		for _, p := range parts {
			end += int64(len(p))
		}
		if err := o.SetRange(pos, end-1); err != nil {
			return err
		}
		body, info, _, err := b.client.GetObject(ctx, b.name, path.Join(b.prefix, key), o)
		refusal := minio.ToErrorResponse(err)
		if refusal.Code == minio.NoSuchKey || refusal.StatusCode == http.StatusRequestedRangeNotSatisfiable {
			return DamagedError{err}
		}
		if err != nil {
			return err
		}
		if 0 <= info.Size && info.Size < end-pos {
			err = errShort
		}
		for i := 0; i < len(parts) && err == nil; i++ {
			_, err = io.ReadFull(progressReader{body, progress}, parts[i])
		}
		return errors.Join(err, body.Close())
	})
}

func (b *bucket) Delete(ctx context.Context, key string) error {
	return b.run(ctx, "deleting", key, func(ctx context.Context, _ func()) error {
		err := b.client.RemoveObject(ctx, b.name, path.Join(b.prefix, key), minio.RemoveObjectOptions{})
		if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
			return nil
		}
		return err
	})
}

func (b *bucket) Close() { b.transport.CloseIdleConnections() }
