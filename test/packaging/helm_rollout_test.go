//go:build linux

package packaging

import (
	"errors"
	"net/url"
	"testing"

	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// Kubernetes stops an old pod only after a new one is ready, even if no old one is.
func TestChartReplacesEnginesWithAnOldPassword(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "--set", "engine.replicas=2")
	dsn := c.secrets["heddle/postgres"]
	role, address := pgtest.Role(t, dsn)
	// These engines soon want new connections, and so notice the change without any load.
	c.secrets["heddle/postgres"] = address.String() + "&pool_max_conn_lifetime=3s"
	must(output(c.migration(t)))
	c.deploy(t)
	c.together(t)

	pgtest.Exec(t, dsn, "ALTER ROLE "+role+" PASSWORD 'another'")
	address.User = url.UserPassword(role, "another")
	c.secrets["heddle/postgres"] = address.String()
	for _, old := range c.engines {
		old.process.until(t, func() error {
			if old.ready() == nil {
				return errors.New("it is still ready")
			}
			return c.probe(t, old, "livenessProbe")()
		})
	}

	for i, old := range c.engines {
		e := c.startEngine(t)
		e.process.until(t, e.ready)
		old.process.stop(t, old.grace)
		c.engines[i] = e
	}
	for _, e := range c.engines {
		e.process.until(t, e.ready)
	}
	must(c.heddle(t, c.token, "submit", "report", "-q"))
}

// A proxy for Postgres must run before the program, and must not keep the Job from ending.
func TestChartRunsSidecars(t *testing.T) {
	t.Parallel()
	objects := must(render(t, "--values", everything))
	for _, name := range []string{"Deployment/heddle-engine", "Deployment/heddle-worker", "Job/heddle-migrate"} {
		sidecar := objects[name].at("spec.template.spec.initContainers.0")
		if sidecar.at("name").v != "proxy" || sidecar.at("restartPolicy").v != "Always" {
			t.Errorf("the sidecar of %s is %q", name, sidecar)
		}
	}
}

// Without a Secret of its own, the Job uses that of the engines.
func TestChartMigratesWithAnOperatorsSecret(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "--set", "postgres.existingSecret=shop-app,postgres.key=uri")
	c.secrets["shop-app/uri"] = c.secrets["heddle/postgres"]
	delete(c.secrets, "heddle/postgres")
	wantText(t, must(output(c.migration(t))), "applied: 1 ")
}
