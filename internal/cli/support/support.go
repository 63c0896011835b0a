// Package support writes an archive for a bug report: what a maintainer would ask for about a box and its
// cluster, without secrets.
//
//	err := support.Write(ctx, file, support.Options{DataDir: dir, …})
//
// Secrets stay out by two allow lists. Only listed files and fields are collected, and none of them is meant to hold
// a secret. Because logs and messages can quote anything, all texts then pass through a sieve, which only leaves
// Skiff's own words, names, and a few harmless shapes. In case a secret is one of these, the texts are also searched
// for the secrets that the box and the cluster know.
package support

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"k8s.io/client-go/rest"
)

// Options say what to collect.
type Options struct {
	// DataDir is the data directory, and RunDir the directory with the state of its process.
	DataDir, RunDir string
	// Reports are the outputs of other commands.
	Reports []Report
	// Secrets are texts that must not appear, and SecretFiles files with such texts.
	Secrets, SecretFiles []string
	// Names may appear, besides those of the box and of the cluster's objects.
	Names []string
	// LogCommand is a line for the shell that prints the log of the service, "" if there is none.
	LogCommand string
	// API reads the cluster. If it is nil, NoAPI says why.
	API   rest.Interface
	NoAPI error
}

// Report is a file in the archive.
type Report struct {
	Name string
	// Write writes its content. What it has written before an error is kept.
	Write func(context.Context, io.Writer) error
	Form  Form
}

const (
	// maxFile limits each file in bytes. Of a longer one, the end is kept.
	maxFile = 8 << 20
	// reportTimeout limits the time for each file, because anything may hang on a box that needs help.
	reportTimeout = 20 * time.Second
	// dir is the directory of all files in the archive.
	dir = "skiff-support/"
)

// Write writes the archive, a compressed tar file. What cannot be collected is not an error: the file
// missing.txt lists it with the reasons.
func Write(ctx context.Context, w io.Writer, o Options) error {
	executable, unmap, err := mapExecutable()
	if err != nil {
		return fmt.Errorf("read skiff's own messages: %w", err)
	}
	defer unmap()
	zipped := gzip.NewWriter(w)
	a := &archive{tar: tar.NewWriter(zipped), redactor: &redactor{}, sieve: newSieve(executable)}
	a.sieve.allow(append(boxNames(o), o.Names...)...)
	a.redactor.add(o.Secrets...)
	a.redactor.addFiles(o.SecretFiles)
	reports := append(o.Reports, boxReports(o)...)
	if err := a.learnCluster(ctx, o); err != nil {
		fmt.Fprintf(&a.missing, "cluster/: %v\n", err)
	} else {
		reports = append(clusterReports(o.API, a.sieve), reports...) // first, so that the sieve knows the names
	}
	for _, r := range reports {
		if err := errors.Join(a.collect(ctx, r), ctx.Err()); err != nil {
			return err
		}
	}
	return errors.Join(a.add("missing.txt", Text, a.missing.Bytes()), a.tar.Close(), zipped.Close())
}

type archive struct {
	tar      *tar.Writer
	redactor *redactor
	sieve    *sieve
	missing  bytes.Buffer
}

// learnCluster adds the cluster's Secrets to the redactor. Its error says why the cluster cannot be read.
func (a *archive) learnCluster(ctx context.Context, o Options) error {
	if o.API == nil {
		return o.NoAPI
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if err := o.API.Get().AbsPath("/version").Do(ctx).Error(); err != nil {
		return err
	}
	if err := learnSecrets(ctx, o.API, a.redactor); err != nil {
		fmt.Fprintf(&a.missing, "the texts were not searched for the values of all of the cluster's Secrets: %v\n", err)
	}
	return nil
}

func (a *archive) collect(ctx context.Context, r Report) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	a.sieve.program.searches = maxSearches
	a.sieve.allow(r.Name)
	var content tail
	if err := r.Write(ctx, &content); err != nil {
		fmt.Fprintf(&a.missing, "%s: %v\n", r.Name, err)
	}
	if len(content.data) == 0 {
		return nil
	}
	return a.add(r.Name, r.Form, content.bytes())
}

// add is the only way into the archive.
func (a *archive) add(name string, form Form, content []byte) error {
	text := a.sieve.filter(form, a.redactor.redact(string(content)))
	if err := a.tar.WriteHeader(&tar.Header{Name: dir + name, Mode: 0o600, Size: int64(len(text)), ModTime: time.Now()}); err != nil {
		return err
	}
	_, err := io.WriteString(a.tar, text)
	return err
}

// tail keeps the end of what is written to it.
type tail struct{ data []byte }

// Write implements io.Writer.
func (t *tail) Write(p []byte) (int, error) {
	if t.data = append(t.data, p...); len(t.data) > 2*maxFile {
		t.data = append(t.data[:0], t.data[len(t.data)-maxFile-1:]...)
	}
	return len(p), nil
}

// bytes returns at most maxFile bytes. It leaves out a partial line, in which a secret would not be recognized.
func (t *tail) bytes() []byte {
	if len(t.data) <= maxFile {
		return t.data
	}
	_, lines, _ := bytes.Cut(t.data[len(t.data)-maxFile:], []byte("\n"))
	return lines
}
