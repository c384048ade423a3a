package workfile

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/text/english"
)

// MaxRowFiles is the most bytes of the files of one row. In base64 and with the row's cells, they fit into the
// arguments that an engine takes by default.
const MaxRowFiles = 750_000

// rowFile is an attachment whose path has cells, such as invoices/${row.number}.pdf. The files are read once for the
// check and once for their jobs, so that only one row's are in memory.
type rowFile struct {
	// folder is the part of the path that is the same for all rows. No cell can lead out of it.
	folder string
	rest   placeholder.Text
}

// namesRowFile reports whether a value is a !file whose path has a cell.
func namesRowFile(n *yaml.Node) bool {
	text, _ := placeholder.Parse(n.Value)
	return n.Tag == "!file" && slices.ContainsFunc(text.Refs(), func(ref *placeholder.Ref) bool { return ref.Source == placeholder.Row })
}

// rowFile reads such a path, and returns the placeholders for the name and the content of the file.
func (r *reader) rowFile(n *yaml.Node, e *Entry) (name, content string) {
	typed := *n
	typed.Tag = "!!str"
	inputs := (&placeholder.Template{Inputs: r.file.Inputs}).Preview(nil)
	var fixed, key string
	var file rowFile
	for _, part := range r.text(&typed, scope{e, "the path of an attachment", early}) {
		switch {
		case part.Ref == nil:
		case part.Ref.Source == placeholder.Input:
			text, _ := placeholder.Text{part}.Fill(inputs) // checkUses reports an empty input
			part = placeholder.Part{Literal: text}
		case part.Ref.Source == placeholder.Row:
			key += "${row." + part.Ref.Cell() + "}"
		default:
			r.fault(n, "%s: the path of an attachment can use only row and input placeholders", part.Ref)
		}
		part.Literal = strings.ReplaceAll(part.Literal, `\`, "/")
		key += part.Literal
		if part.Ref == nil && file.rest == nil {
			fixed += part.Literal
		} else {
			file.rest = append(file.rest, part)
		}
	}
	end := strings.LastIndex(fixed, "/") + 1
	file.folder = r.beside(fixed[:end])
	file.rest = slices.Insert(file.rest, 0, placeholder.Part{Literal: fixed[end:]})
	if e.rowFiles == nil {
		e.rowFiles = map[string]rowFile{}
	}
	for e.rowFiles[key].rest != nil { // the paths may differ in their filters
		key += "+"
	}
	e.rowFiles[key] = file
	return placeholder.FilePlaceholders(key)
}

// fileKeys returns the keys of the row's files in the entry's arguments.
func (e *Entry) fileKeys() (keys []string) {
	e.args.Each(func(_ []string, ref *placeholder.Ref) {
		if key := ref.FileKey(); key != "" && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	})
	return keys
}

// checkFileKeys makes sure that only the workflow file says which files are read, and never the arguments of a run.
func (e *Entry) checkFileKeys() error {
	for _, key := range e.fileKeys() {
		if e.rowFiles[key].rest == nil {
			return fmt.Errorf("the submitted emails of %s attach %s, but the workflow file no longer has that attachment; add the attachment to the file again, with the same path", e.Name, key)
		}
	}
	return nil
}

// filesOf reads the files that the mail of a row attaches.
func (e *Entry) filesOf(row rows.Row) (map[string]placeholder.File, error) {
	if len(e.rowFiles) == 0 {
		return nil, nil
	}
	files, room := map[string]placeholder.File{}, MaxRowFiles
	for _, key := range e.fileKeys() {
		file, err := e.rowFiles[key].read(row, room)
		if err != nil {
			return nil, err
		}
		files[key], room = file, room-len(file.Content)
	}
	return files, nil
}

// checkedFilesOf is filesOf for a row that has passed the check. What was checked is what is submitted.
func (e *Entry) checkedFilesOf(row rows.Row) (map[string]placeholder.File, error) {
	files, err := e.filesOf(row)
	if err == nil && len(files) > 0 && e.Each != nil && digestWith(row, files) != row.Digest {
		err = errors.New("an attachment has changed since it was checked; wait until the files are written, and try again")
	}
	if err != nil {
		return nil, fmt.Errorf("%s, row %d: %w", e.Each.File, row.Number, err)
	}
	return files, nil
}

func (f rowFile) read(row rows.Row, room int) (file placeholder.File, err error) {
	rest, err := f.rest.Fill((&placeholder.Template{}).Preview(row.Used))
	if err != nil {
		return file, fmt.Errorf("the path of an attachment: %w", err)
	}
	rest = strings.ReplaceAll(rest, `\`, "/")
	if !filepath.IsLocal(filepath.FromSlash(rest)) || slices.Contains(strings.Split(rest, "/"), "..") {
		return file, fmt.Errorf(`the attachment %q contains ".." or is outside the folder %s; correct the cell`, rest, f.folder)
	}
	root, err := os.OpenRoot(f.folder)
	if err != nil {
		return file, fmt.Errorf("the folder of the attachment %q: %w", rest, err)
	}
	defer root.Close()
	file.Name = filepath.Base(filepath.FromSlash(rest))
	for _, ref := range f.rest.Refs() {
		file.Cells = append(file.Cells, ref.Cell())
	}
	file.Content, err = ReadAttachment(root.FS(), filepath.ToSlash(filepath.Clean(rest)), room)
	if err != nil {
		return file, fmt.Errorf("the attachment %s %w", filepath.Join(f.folder, rest), err)
	}
	return file, nil
}

// ReadAttachment returns the content of a row's file, if it has room. Its errors follow the name of the file in a sentence.
func ReadAttachment(folder fs.FS, path string, room int) ([]byte, error) {
	info, err := fs.Stat(folder, path)
	var refusal *fs.PathError
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errors.New("does not exist")
	case errors.As(err, &refusal) && !errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("cannot be read (%w); if it is a symbolic link, it must be a relative one that stays in the folder", refusal.Err)
	case err != nil:
		return nil, fmt.Errorf("cannot be read: %w", err)
	case !info.Mode().IsRegular(): // opening a pipe would wait for ever
		return nil, errors.New("is not a regular file")
	}
	file, err := folder.Open(path)
	if err != nil {
		return nil, fmt.Errorf("cannot be read: %w", err)
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, int64(room)+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot be read: %w", err)
	case len(content) == 0:
		return nil, errors.New("is empty")
	case len(content) > room:
		return nil, fmt.Errorf("has %s bytes, but a row's attachments are limited to %s in total; send a link instead", english.Number(info.Size()), english.Number(MaxRowFiles))
	}
	return content, nil
}

// digestWith returns the Digest of a row that has these files.
func digestWith(r rows.Row, files map[string]placeholder.File) string {
	var parts []string
	for _, key := range slices.Sorted(maps.Keys(files)) {
		parts = append(parts, fmt.Sprintf("%x", sha256.Sum256(files[key].Content)))
	}
	for cell, text := range r.Used {
		if strings.HasSuffix(cell, "|shown") {
			parts = append(parts, cell+"="+text)
		}
	}
	if parts == nil {
		return ""
	}
	slices.Sort(parts[len(files):])
	return fmt.Sprintf("%x", rows.DigestOf(strings.Join(parts, "\x00")))
}

// withFiles returns the row as its placeholders see it.
func withFiles(r rows.Row, files map[string]placeholder.File) rows.Row {
	r.Used = placeholder.Call{Row: r.Used, Files: files}.Cells()
	return r
}
