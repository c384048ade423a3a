package pace

import "context"

type progressKey struct{}

// WithProgress returns a context under which Progress calls moved.
func WithProgress(ctx context.Context, moved func()) context.Context {
	return context.WithValue(ctx, progressKey{}, moved)
}

// Progress says that a long work has done another part, so that whoever watches it
// can tell it from one that hangs.
func Progress(ctx context.Context) {
	if moved, ok := ctx.Value(progressKey{}).(func()); ok {
		moved()
	}
}
