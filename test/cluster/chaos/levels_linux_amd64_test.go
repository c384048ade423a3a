package chaos

import (
	"bufio"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// gauge is something that is measured, such as the rows of the table jobs.
type gauge struct{ subject, unit string }

// sample has the values of all gauges at one time.
type sample map[gauge]float64

// A gauge keeps growing if its median in the second half of the samples exceeds that in the first half by more than
// maxGrowth, and by more than the slack of its unit. What has grown evenly since the test began gains about a half.
// So must its lower quartile: retention drops whole days, so the history alternates between two sizes, and a median can be either.
const maxGrowth = 1.25

// slacks are the differences that chance can make. A unit without one is only printed.
var slacks = map[string]float64{
	"MB resident": 10, "MB of heap goal": 10, "goroutines": 20, "open files": 15, "connections": 8, "partitions": 14,
	"rows": 60, "kB": 1024, "WAL bytes": 0, "buffers": 0, "transactions": 0,
}

// engineMetrics are the metrics of an engine that are sampled, with their units and what to divide them by.
var engineMetrics = map[string]struct {
	unit    string
	divisor float64
}{
	"process_resident_memory_bytes": {"MB resident", 1e6},
	"go_memstats_next_gc_bytes":     {"MB of heap goal", 1e6}, // a multiple of the live heap, which does not swing with the garbage
	"go_goroutines":                 {"goroutines", 1},
	"process_open_fds":              {"open files", 1},
}

// The subjects that are not tables.
const (
	veteranSubject = "the veteran"
	jobSubject     = "a job"
	serverSubject  = "Postgres"
)

// staysLevelOverDays leaves out the statistics, which are kept for 400 days. It also leaves out what depends on which
// engine is leading or has just been killed.
func staysLevelOverDays(g gauge) bool {
	if g.subject == veteranSubject {
		return g.unit == "MB resident"
	}
	// A leader vacuums this table after ten true minutes, and no reign lasts that long here. The one long reign judges it.
	if g.subject == "jobs" {
		return g.unit == "rows"
	}
	return g.subject != "stats_minutely" && !strings.HasPrefix(g.subject, "node")
}

// staysLevelInOneReign leaves out the history, since no day passes, and the engines that are killed.
func staysLevelInOneReign(g gauge) bool {
	return slices.Contains([]string{veteranSubject, jobSubject, serverSubject, "jobs", "submissions", "outbox", "cascades", "seat_log"}, g.subject)
}

const readCosts = `
SELECT (pg_current_wal_insert_lsn() - '0/0')::float8, (blks_hit + blks_read)::float8, xact_commit::float8
  FROM pg_stat_database WHERE datname = current_database()`

// readTables finds the tables in the catalog, so that a new one is watched too. The oracle's own is left out.
const readTables = `
SELECT array_agg(relname::text),
       array_agg((SELECT sum(pg_total_relation_size(oid)) FROM (SELECT relid::oid FROM pg_partition_tree(c.oid) UNION SELECT c.oid) parts (oid))::float8),
       (SELECT count(*) FROM pg_class WHERE relnamespace = 'heddle'::regnamespace AND relkind = 'r' AND relispartition)::float8,
       (SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend')::float8
  FROM pg_class c WHERE relnamespace = 'heddle'::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition AND relname <> 'oracle_fence'`

// measure lets a time pass with faults that keep the reign, and then one without faults. It returns what a job has cost in
// both, and the sizes of everything at the end.
func (e *endurance) measure(withFaults, quiet time.Duration) sample {
	began, before := time.Now(), e.readCounters()
	e.hurtFor(withFaults, func() []string { return keepReign })
	e.check(e.linger(e.t.Context(), quiet))
	after := e.readCounters()
	jobs := max(after["jobs"]-before["jobs"], 1)
	s := sample{{"the load", "starts a second"}: jobs / max(time.Since(began).Seconds(), 1)}
	delete(after, "jobs")
	for unit := range after {
		s[gauge{jobSubject, unit}] = (after[unit] - before[unit]) / jobs
	}

	for _, n := range e.Cluster.Nodes {
		subject := n.ID
		if n == e.veteran {
			subject = veteranSubject
		}
		metrics := e.readMetrics(n)
		for name, metric := range engineMetrics {
			if metrics[name] == 0 {
				e.t.Fatalf("%s does not report the metric %s", n.ID, name)
			}
			s[gauge{subject, metric.unit}] = metrics[name] / metric.divisor
		}
	}

	var tables []string
	var bytes []float64
	var partitions, connections float64
	queryRow(e.t, e.Postgres, readTables, nil, &tables, &bytes, &partitions, &connections)
	s[gauge{serverSubject, "partitions"}], s[gauge{serverSubject, "connections"}] = partitions, connections
	counts := make([]string, len(tables))
	for i, table := range tables {
		counts[i] = "(SELECT count(*) FROM heddle." + table + ")"
	}
	var rows []float64
	queryRow(e.t, e.Postgres, "SELECT ARRAY["+strings.Join(counts, ", ")+"]::float8[]", nil, &rows)
	for i, table := range tables {
		s[gauge{table, "rows"}], s[gauge{table, "kB"}] = rows[i], bytes[i]/1024
	}
	e.logf("sample: %.0f jobs in the history, %.0f kB in the table jobs, %.0f MB in the veteran, %.0f WAL bytes and %.0f buffers a job",
		s[gauge{"finished_jobs", "rows"}], s[gauge{"jobs", "kB"}], s[gauge{veteranSubject, "MB resident"}],
		s[gauge{jobSubject, "WAL bytes"}], s[gauge{jobSubject, "buffers"}])
	return s
}

// readCounters returns the number of starts of handlers as "jobs", and what has been spent so far by its unit.
func (e *endurance) readCounters() map[string]float64 {
	var wal, buffers, transactions float64
	cpuSeconds := e.readMetrics(e.veteran)["process_cpu_seconds_total"]
	queryRow(e.t, e.Postgres, readCosts, nil, &wal, &buffers, &transactions)
	e.check(e.supervise())
	return map[string]float64{
		"jobs": float64(e.Starts()), "WAL bytes": wal, "buffers": buffers, "transactions": transactions, "ms of the veteran's CPU": 1000 * cpuSeconds,
	}
}

// readMetrics waits until an engine answers, since it may just have been started.
func (e *endurance) readMetrics(n *rig.Node) map[string]float64 {
	metrics := map[string]float64{}
	await.NoError(e.t, "the metrics of "+n.ID, func() error {
		request, err := http.NewRequestWithContext(e.patiently(), http.MethodGet, "http://"+n.Listen+"/metrics", nil)
		e.check(err)
		request.Close = true
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("the answer is %s", response.Status)
		}
		lines := bufio.NewScanner(response.Body)
		for lines.Scan() {
			name, text, _ := strings.Cut(lines.Text(), " ")
			if value, err := strconv.ParseFloat(text, 64); err == nil {
				metrics[name] = value
			}
		}
		return lines.Err()
	})
	return metrics
}

// judgeLevels prints a table of the samples, and calls report for each gauge that should stay level and keeps growing.
func judgeLevels(t *testing.T, part string, samples []sample, staysLevel func(gauge) bool, report func(string, ...any)) {
	t.Helper()
	if len(samples) < 2 {
		return
	}
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "\t\tfirst\tfirst half\tsecond half\tlast\thighest\t\t")
	for _, g := range slices.SortedFunc(maps.Keys(samples[0]), func(a, b gauge) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) }) {
		values := make([]float64, len(samples))
		for i, s := range samples {
			values[i] = s[g]
		}
		first, second := values[:len(values)/2], values[len(values)/2:]
		early, late := median(first), median(second)
		slack, hasSlack := slacks[g.unit]
		grows := func(from, to float64) bool { return to > from*maxGrowth && to > from+slack }
		verdict := "level"
		switch {
		case !hasSlack || !staysLevel(g):
			verdict = "not judged"
		case grows(early, late) && grows(lowerQuartile(first), lowerQuartile(second)):
			verdict = "GROWS"
			report("%s, %s keeps growing from %.1f to %.1f %s: %.0f", part, g.subject, early, late, g.unit, values)
		}
		fmt.Fprintf(table, "%s\t%s\t%.1f\t%.1f\t%.1f\t%.1f\t%.1f\t%s\t\n", g.subject, g.unit, values[0], early, late, values[len(values)-1], slices.Max(values), verdict)
	}
	table.Flush()
	t.Logf("%d samples %s; the halves are medians:\n%s", len(samples), part, &text)
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

func lowerQuartile(values []float64) float64 {
	return slices.Sorted(slices.Values(values))[len(values)/4]
}

func TestLevelsTellGrowthFromNoise(t *testing.T) {
	var samples []sample
	for i := range 20 {
		samples = append(samples, sample{
			{"leaking", "rows"}: float64(100 * (10 + i)),
			{"pruned", "rows"}:  float64(1000 + 500*(i%3)),
			{"tiny", "rows"}:    float64(i),
			// Its median is the low value in the first half, and the high one in the second.
			{"alternating", "rows"}: float64(4400 + 1500*(i/3%2)),
		})
	}
	samples[17][gauge{"pruned", "rows"}] = 1e6
	var reports []string
	judgeLevels(t, "here", samples, staysLevelOverDays, func(format string, args ...any) { reports = append(reports, fmt.Sprintf(format, args...)) })
	if len(reports) != 1 || !strings.Contains(reports[0], "leaking keeps growing") {
		t.Errorf("the reports are %q, want one about the leaking table", reports)
	}
}
