package account

import (
	"encoding/json"
	"time"

	"github.com/heddle-io/heddle/cmd/internal/workfile"
)

// File is what has become of a job that runs another file.
type File struct {
	// Entry is the path of the entry that runs the file.
	Entry string `json:"entry"`
	Name  string `json:"name"`
	// Status is that of the job that reads the file.
	Status string `json:"status"`
	// ReadAt is when that job began to read. It is zero unless the job has succeeded.
	ReadAt time.Time `json:"readAt,omitzero"`
	// Notes say what the job has read, and have its warnings.
	Notes []string `json:"notes,omitempty"`
}

func (r Reader) file() File {
	file := File{Entry: r.Batch.GetPath(), Name: r.Job.GetName(), Status: statusOf(r.Job)}
	if file.Status != Succeeded {
		return file
	}
	var result workfile.RunResult
	_ = json.Unmarshal(r.Job.GetResult(), &result) // A result that was lost has no notes.
	file.ReadAt, file.Notes = r.Job.GetStartedAt().AsTime(), result.Notes
	return file
}
