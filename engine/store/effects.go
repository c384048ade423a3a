package store

import (
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// effectsBuilder collects model.Effects within their bounds.
type effectsBuilder struct {
	model.Effects
	overflow create.Lanes
}

func (e *effectsBuilder) addReady(row dispatch.Row) {
	if len(e.Ready) < model.ReadyLimit {
		e.Ready = append(e.Ready, row)
		return
	}
	e.overflow.Add(&row)
}

func (e *effectsBuilder) build() model.Effects {
	if len(e.overflow) > 0 {
		e.Lanes = append(e.Lanes, e.overflow.List()...)
		e.overflow = nil
	}
	return e.Effects
}
