package sso

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
)

// maxNameBytes is the length of the longest email address.
const maxNameBytes = 254

// person is what a login says. It has the group and not the role, so that a change
// of Config.Roles also applies to those who are logged in.
type person struct {
	Name  string `json:"sub"`
	Group string `json:"group"` // the one with the highest role; all groups might not fit into a cookie
}

// claims is what the provider says about a person, in an ID token or as user info.
type claims map[string]any

// find returns a claim, or nil. Dots lead into objects, unless a claim has that very name.
func (c claims) find(name string) any {
	if value, ok := c[name]; ok {
		return value
	}
	outer, inner, _ := strings.Cut(name, ".")
	if object, ok := c[outer].(map[string]any); ok {
		return claims(object).find(inner)
	}
	return nil
}

// firstClaim returns a claim from the first source that has it, or nil.
func firstClaim(sources []claims, name string) any {
	for _, source := range sources {
		if value := source.find(name); value != nil {
			return value
		}
	}
	return nil
}

// personOf returns whom the provider has described. Its errors are written for that person.
func (c Config) personOf(sources []claims) (person, error) {
	name, _ := firstClaim(sources, c.NameClaim).(string)
	if strings.TrimSpace(name) == "" {
		return person{}, fmt.Errorf("the provider has sent no name in the claim %q; ask the people who run Heddle to check --oidc-name-claim and --oidc-scopes", c.NameClaim)
	}
	if len(name) > maxNameBytes || strings.ContainsFunc(name, isControl) {
		return person{}, fmt.Errorf("the name %.60q has more than %d bytes, or a control character; change it at the provider", name, maxNameBytes)
	}
	// Some providers send this claim as text, and some never send it. An address that decides the role needs it.
	verified := fmt.Sprint(firstClaim(sources, "email_verified"))
	if (c.NameClaim == "email" && verified == "false") || (c.GroupsClaim == "email" && verified != "true") {
		return person{}, fmt.Errorf("the provider has not verified the email address of %s; verify it there", name)
	}
	groups := firstClaim(sources, c.GroupsClaim)
	if groups == nil {
		return person{}, fmt.Errorf("the provider has sent no claim %q for %s; ask the people who run Heddle to add you to a group, or to check --oidc-groups-claim and --oidc-scopes", c.GroupsClaim, name)
	}
	who := person{Name: name}
	for _, group := range groupNames(groups) {
		if !c.Roles[who.Group].Includes(c.Roles[group]) {
			who.Group = group
		}
	}
	if who.Group == "" {
		return person{}, fmt.Errorf("no group of %s has a role here; ask the people who run Heddle for access", name)
	}
	return who, nil
}

func isControl(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Bidi_Control) }

// groupNames reads a claim that is one name, a list of names, or an object with names as its keys.
func groupNames(claim any) (names []string) {
	switch claim := claim.(type) {
	case string:
		return []string{claim}
	case map[string]any:
		return slices.Sorted(maps.Keys(claim))
	case []any:
		for _, item := range claim {
			if name, ok := item.(string); ok {
				names = append(names, name)
			}
		}
	}
	return names
}
