package placeholder

import "slices"

// Recipient is one value of to, cc or bcc in the arguments of a mail.
type Recipient struct {
	// Field is to, cc or bcc.
	Field string
	// address is the text without the name before it.
	address Text
}

// Recipients returns those of a mail.
func (a *Args) Recipients() []Recipient {
	var all []Recipient
	for _, v := range a.texts {
		if v.at == address && slices.Contains([]string{"to", "cc", "bcc"}, v.path[0]) {
			_, rest := v.text.cutName()
			all = append(all, Recipient{Field: v.path[0], address: rest})
		}
	}
	return all
}

// OfRow reports whether the address depends on the row of a list.
func (r Recipient) OfRow() bool {
	return slices.ContainsFunc(r.address.Refs(), func(ref *Ref) bool { return ref.Source == Row })
}

// IsCell reports whether the address is one unchanged cell, perhaps in angle brackets.
func (r Recipient) IsCell() bool {
	text := r.address
	if len(text) == 3 && text[0].Literal == "<" && text[2].Literal == ">" {
		text = text[1:2]
	}
	if len(text) != 1 || text[0].Ref == nil {
		return false
	}
	ref := text[0].Ref
	return ref.Source == Row && ref.Or == "" && !ref.URL && !ref.Lines
}

// Address returns the address, perhaps in angle brackets. known is false if only a running job can tell it.
func (r Recipient) Address(values Values) (address string, known bool) {
	address, known, err := r.address.join(plain, values)
	if err != nil { // A value is missing, so no mail goes there.
		return "", true
	}
	return address, known
}
