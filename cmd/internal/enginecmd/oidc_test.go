package enginecmd

import (
	"maps"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/engine/access"
)

func TestMistakesInSingleSignOnNameTheirFlag(t *testing.T) {
	for flags, says := range map[string]string{
		"--oidc-client-id=heddle":                 "--public-url: empty",
		"--oidc-scopes=groups":                    "--oidc-client-id: empty",
		"--oidc-name-claim=sub":                   "--oidc-roles: empty",
		"--oidc-issuer=http://login.test":         `--oidc-issuer: "http://login.test"`,
		"--oidc-login-secret=short":               "--oidc-login-secret: needs at least 32",
		"--oidc-login-ttl=1s":                     "--oidc-login-ttl: 1s is not between 1m and 168h",
		"--oidc-login-ttl=0":                      "such as 30m",
		"--oidc-roles=a=admin queues=x":           "has a scope, but not the role",
		"--oidc-roles=a=viewer queues=x*y":        "no valid scope",
		"--oidc-roles=a=viewer queues=x,y":        "quote a pair that contains a comma",
		"--oidc-roles=a=viewer queues=x,a=viewer": "has the scopes",
		"--oidc-roles=admin":                      `"admin" is not a group with a role`,
		"--oidc-roles=a=boss,b=admin":             `"a=boss" is not a group with a role`,
		"--oidc-roles==admin":                     `--oidc-roles: the group ""`,
		"--oidc-roles=a=worker":                   "only for programs",
		"--oidc-roles=a=admin,a=viewer":           "keep one",
		"--oidc-client-id=a --peers=[::1]:1":      "this engine authenticates its callers",
	} {
		code, _, err := call(nil, append(strings.Fields("serve --postgres postgres://127.0.0.1/db --data-dir x"), strings.Split(strings.ReplaceAll(flags, " --", "\n--"), "\n")...)...)
		if code == 0 || !strings.Contains(err, says) {
			t.Errorf("%s: exit code %d, want %q in\n%s", flags, code, says, err)
		}
	}
}

func TestGroupsMayHaveAnyName(t *testing.T) {
	got := engine.OIDC{Roles: map[string]engine.Role{}, GroupScopes: map[string]access.Scope{}}
	err := addGroupRoles(&got, "Site Ops = operator, \"cn=ops,dc=example=admin\",\r\n/büro=viewer\n\"cn=shop=viewer queues=shop,shop-* tenant=acme\"")
	want := map[string]engine.Role{"Site Ops": engine.RoleOperator, "cn=ops,dc=example": engine.RoleAdmin, "/büro": engine.RoleViewer, "cn=shop": engine.RoleViewer}
	if err != nil || !maps.Equal(got.Roles, want) || len(got.GroupScopes) != 1 || got.GroupScopes["cn=shop"].String() != "queues=shop,shop-* tenant=acme" {
		t.Errorf("%v, %v", got, err)
	}
}
