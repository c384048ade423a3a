package engine

// labelSet bounds the values of a label. A name keeps its value for good, so that no counter falls.
type labelSet map[string]bool

// valueFor returns the value for a name.
func (s labelSet) valueFor(name string) string {
	if !s[name] && len(s) >= maxLabelValues {
		return otherLabel
	}
	s[name] = true
	return name
}

// reserve makes room for a name that has nothing to count yet, since Prometheus sees no increase in
// the first sample of a series. Half of the room stays for the names that turn out to be in use.
func (s labelSet) reserve(name string) {
	if len(s) < maxLabelValues/2 {
		s[name] = true
	}
}

// flowLabels bounds the values of the labels kind and call. A name keeps its value for good, so that names which come
// and go do not leave ever more series in Prometheus.
type flowLabels struct {
	kinds     labelSet
	calls     map[string]labelSet // by kind
	callCount int
}

func (l *flowLabels) ofKind(kind string) string {
	if l.kinds == nil {
		l.kinds, l.calls = labelSet{}, map[string]labelSet{}
	}
	return l.kinds.valueFor(kind)
}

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
