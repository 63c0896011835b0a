package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rhnvrm/simples3"

	"skiff/internal/files/objectstore"
)

// partSize is the size of the parts of an upload, which are buffered in memory. It is the minimum
// that S3 allows.
const partSize = simples3.MinPartSize

// requestTimeout is enough for a part at 50 kbit/s.
const requestTimeout = 15 * time.Minute

// bucket stores files in an S3 bucket.
type bucket struct {
	s3 S3
	id string
	// prefix is "" or ends with a slash.
	prefix string
}

func (s3 S3) withEnvironment() S3 {
	s3.Region = cmp.Or(s3.Region, os.Getenv("AWS_REGION"), "us-east-1")
	if s3.AccessKey == "" {
		s3.AccessKey, s3.SecretKey = os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")
	}
	return s3
}

func newBucket(id, prefix string, s3 S3) (*bucket, error) {
	s3 = s3.withEnvironment()
	if s3.AccessKey == "" || s3.SecretKey == "" {
		return nil, errors.New("a bucket needs an access key and its secret")
	}
	if s3.Endpoint != "" {
		if err := CheckEndpoint(s3.Endpoint); err != nil {
			return nil, err
		}
	}
	return &bucket{s3: s3, id: id, prefix: prefix}, nil
}

// client returns a client whose requests are canceled with ctx.
func (b *bucket) client(ctx context.Context) *simples3.S3 {
	c := simples3.New(b.s3.Region, b.s3.AccessKey, b.s3.SecretKey)
	return c.SetEndpoint(b.s3.Endpoint).SetClient(&http.Client{Transport: contextTransport{ctx}, Timeout: requestTimeout})
}

// contextTransport adds a context to requests, because the client has no parameter for it.
type contextTransport struct{ ctx context.Context }

// RoundTrip implements http.RoundTripper.
func (c contextTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return http.DefaultTransport.RoundTrip(r.WithContext(c.ctx))
}

// Put implements objectstore.Store.
func (b *bucket) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	if err := b.put(ctx, b.prefix+name, write); err != nil {
		return fmt.Errorf("write %s: %w", b.URL(name), oneLine(err))
	}
	return nil
}

func (b *bucket) put(ctx context.Context, key string, write func(io.Writer) error) error {
	c := b.client(ctx)
	u := &upload{client: c, bucket: b.id, key: key}
	err := write(u)
	if u.id == "" && err == nil { // one request instead of three
		_, err = c.FilePut(simples3.UploadInput{Bucket: b.id, ObjectKey: key, Body: bytes.NewReader(u.buf)})
	}
	if u.id == "" {
		return err
	}
	if err == nil {
		err = u.flush()
	}
	if err == nil {
		_, err = c.CompleteMultipartUpload(simples3.CompleteMultipartUploadInput{Bucket: b.id, ObjectKey: key, UploadID: u.id, Parts: u.parts})
	}
	if err == nil {
		return nil
	}
	// Otherwise, the bucket keeps the parts, and they cost money.
	abort := b.client(context.WithoutCancel(ctx)).AbortMultipartUpload(simples3.AbortMultipartUploadInput{Bucket: b.id, ObjectKey: key, UploadID: u.id})
	return errors.Join(err, abort)
}

// refusal matches the code and the message of an S3 error response.
var refusal = regexp.MustCompile(`(?s)<Code>(.*?)</Code>.*<Message>(.*?)</Message>`)

// oneLine shortens an S3 error response to one line.
func oneLine(err error) error {
	if m := refusal.FindStringSubmatch(err.Error()); m != nil {
		return fmt.Errorf("%s: %s", m[1], html.UnescapeString(m[2]))
	}
	return err
}

// upload writes a multipart upload.
type upload struct {
	client          *simples3.S3
	bucket, key, id string
	buf             []byte
	parts           []simples3.CompletedPart
}

// Write implements io.Writer.
func (u *upload) Write(p []byte) (int, error) {
	if len(u.buf)+len(p) > 64<<10 { // growing by steps would leave much garbage
		u.buf = slices.Grow(u.buf, partSize-len(u.buf))
	}
	u.buf = append(u.buf, p...)
	if len(u.buf) < partSize {
		return len(p), nil
	}
	return len(p), u.flush()
}

func (u *upload) flush() error {
	if len(u.buf) == 0 {
		return nil
	}
	if u.id == "" {
		begun, err := u.client.InitiateMultipartUpload(simples3.InitiateMultipartUploadInput{Bucket: u.bucket, ObjectKey: u.key, ContentType: "application/octet-stream"})
		if err != nil {
			return err
		}
		u.id = begun.UploadID
	}
	part, err := u.client.UploadPart(simples3.UploadPartInput{
		Bucket: u.bucket, ObjectKey: u.key, UploadID: u.id, PartNumber: len(u.parts) + 1,
		Body: bytes.NewReader(u.buf), Size: int64(len(u.buf)),
	})
	u.buf = u.buf[:0]
	u.parts = append(u.parts, simples3.CompletedPart{PartNumber: part.PartNumber, ETag: part.ETag})
	return err
}

// Open implements objectstore.Store.
func (b *bucket) Open(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	download := downloadTransport{contextTransport{ctx}, offset, length}
	r, err := b.client(ctx).SetClient(&http.Client{Transport: download, Timeout: archiveTimeout}).FileDownload(simples3.DownloadInput{Bucket: b.id, ObjectKey: b.prefix + name})
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", b.URL(name), oneLine(cmp.Or(errors.Unwrap(err), err)))
	}
	return r, nil
}

// downloadTransport adds what the client lacks: ranges, which need no signature, and the reasons of errors.
type downloadTransport struct {
	contextTransport
	offset, length int64
}

// RoundTrip implements http.RoundTripper.
func (d downloadTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	want := http.StatusOK
	if d.offset > 0 || d.length > 0 {
		r, want = r.Clone(d.ctx), http.StatusPartialContent
		if r.Header.Set("Range", fmt.Sprintf("bytes=%d-", d.offset)); d.length > 0 {
			r.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", d.offset, d.offset+d.length-1))
		}
	}
	resp, err := d.contextTransport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == want || resp.StatusCode == http.StatusOK && d.offset == 0 && resp.ContentLength <= d.length {
		resp.StatusCode = http.StatusOK
		return resp, nil
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10)) // the status may say enough
	if resp.StatusCode == http.StatusNotFound && !bytes.Contains(text, []byte("NoSuchBucket")) {
		return nil, fs.ErrNotExist
	}
	return nil, fmt.Errorf("%s %s", resp.Status, refusal.Find(text))
}

// List implements objectstore.Store.
func (b *bucket) List(ctx context.Context, dir string, recursive bool) (files []objectstore.File, err error) {
	in := simples3.ListInput{Bucket: b.id, Prefix: b.prefix + strings.TrimPrefix(dir+"/", "/"), Delimiter: "/"}
	if recursive {
		in.Delimiter = ""
	}
	for {
		page, err := b.client(ctx).List(in)
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", b.URL(dir), oneLine(err))
		}
		for _, o := range page.Objects {
			if !strings.HasSuffix(o.Key, "/") {
				files = append(files, objectstore.File{Name: strings.TrimPrefix(o.Key, in.Prefix), Size: o.Size})
			}
		}
		for _, prefix := range page.CommonPrefixes {
			files = append(files, objectstore.File{Name: path.Base(prefix), IsDir: true})
		}
		if in.ContinuationToken = page.NextContinuationToken; !page.IsTruncated {
			return files, nil
		} else if in.ContinuationToken == "" {
			return nil, fmt.Errorf("list %s: the server does not support ListObjectsV2", b.URL(dir))
		}
	}
}

// Remove implements objectstore.Store.
func (b *bucket) Remove(ctx context.Context, name string) error {
	if err := b.client(ctx).FileDelete(simples3.DeleteInput{Bucket: b.id, ObjectKey: b.prefix + name}); err != nil {
		return fmt.Errorf("remove %s: %w", b.URL(name), oneLine(err))
	}
	return nil
}

// URL implements objectstore.Store.
func (b *bucket) URL(name string) string { return scheme + b.id + "/" + b.prefix + name }
