package engine

// labelSet has the names that have their own value of a label, at most maxLabelValues. A name is never removed,
// since its count would then move to another series, and a counter must not fall.
type labelSet map[string]bool

// valueFor returns name, and adds it to the set. If the set is full and lacks it, the result is otherLabel.
func (s labelSet) valueFor(name string) string {
	if !s[name] && len(s) >= maxLabelValues {
		return otherLabel
	}
	s[name] = true
	return name
}

// reserve adds a name that has nothing to count yet. Its series then starts at 0, which matters because Prometheus
// sees no increase in a first sample. Only half of the set is used for such names.
func (s labelSet) reserve(name string) {
	if len(s) < maxLabelValues/2 {
		s[name] = true
	}
}

// flowLabels bounds the values of the labels kind and call. A name is never removed, so names that come and go do
// not leave ever more series in Prometheus.
type flowLabels struct {
	kinds     labelSet
	calls     map[string]labelSet // by kind
	callCount int                 // the names in all sets of calls
}

// ofKind returns the value of the label kind.
func (l *flowLabels) ofKind(kind string) string {
	if l.kinds == nil {
		l.kinds = labelSet{}
		l.calls = map[string]labelSet{}
	}
	return l.kinds.valueFor(kind)
}

// ofCall returns the value of the label call. kind must be a result of ofKind.
func (l *flowLabels) ofCall(kind, call string) string {
	ofKind := l.calls[kind]
	switch {
	case call == "" || ofKind[call]:
		return call
	case len(ofKind) >= maxCallLabelsPerKind || l.callCount >= maxCallLabels:
		return otherLabel
	case ofKind == nil:
		ofKind = labelSet{}
		l.calls[kind] = ofKind
	}
	ofKind[call] = true
	l.callCount++
	return call
}
