package enginetest

// CommitUnderWay is a statement after which, for the next five minutes or until its connection
// ends, transactions that submit find that another one is committing and will notify the leader.
const CommitUnderWay = `select pg_advisory_lock('heddle.submissions'::regclass::int4, ((extract(epoch from now())::int8 + s) % 2147483648)::int4)
	from generate_series(-1, 300) s`
