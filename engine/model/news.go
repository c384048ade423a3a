package model

import (
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// News is the progress and the log lines that a worker sends for one running job.
type News struct {
	Job uid.Job
	*heddlev1.JobNews
}
