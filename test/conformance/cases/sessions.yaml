# What every worker has to do. These cases need no feature. ../case_test.go explains the keys.

- name: a job runs once
  job: &work [{effect: a}]
  want: &once {result: a, effects: [a], attempts: [1]}

- name: heartbeats name every lease
  job: *work
  copies: 4
  hold: [a, a, a, a]
  moves: [{began: a, count: 4}, {do: await-closed-polls}, {heartbeats: 1}, {resume: a, count: 4}]
  want: {effects: [a, a, a, a], attempts: [1, 1, 1, 1]}

- name: no more jobs than slots
  setup: {slots: 2}
  job: *work
  copies: 3
  hold: [a, a, a]
  moves: [{began: a, count: 2}, {heartbeats: 1}, {began: a, count: 2}, {resume: a}, {resume: a, count: 2}]
  want: {effects: [a, a, a]}

- name: a blocked handler does not hold up heartbeats
  job: [{effect: a}, {block: $file}, {value: a}]
  hold: [a]
  moves: [{resume: a}, {heartbeats: 3}, {do: unblock}]
  want: *once

# Calls fail.

- {name: the answer of a poll is lost, job: *work, faults: [{at: grant, do: drop-response}], want: *once}
- {name: the answer of a poll is late, job: *work, faults: [{at: grant, do: delay}], want: *once}
- {name: a poll ends at a bad gateway, job: *work, faults: [{at: grant, do: bad-gateway}], want: *once}
- {name: a report is lost, job: *work, faults: [{at: Report, do: drop-request}, {at: Report, do: bad-gateway}], want: *once}
- {name: a report is late, job: *work, faults: [{at: Report, do: delay}], want: *once}
- {name: the engine is too busy for a report, job: *work, faults: [{at: Report, do: busy}], want: *once}

- name: the engine asks for a report again
  job: *work
  faults: [{at: Report, do: respond, with: {statuses: [REPORT_STATUS_RETRY]}}]
  want: *once

- name: a stale report frees its slot
  setup: {slots: 1}
  job: *work
  copies: 3
  faults: [{at: Report, do: repeat}, {at: Report, do: drop-response}]
  want: {effects: [a, a, a], attempts: [1, 1, 1]}

- name: heartbeats are lost or hang
  job: *work
  hold: [a]
  faults: [{at: Heartbeat, do: drop-response}, {at: Heartbeat, do: hang}, {at: Heartbeat, do: repeat}]
  moves: [{began: a}, {do: await-faults}, {resume: a}]
  want: *once

- name: the first session cannot be opened at once
  setup: {slots: 3} # no other case has this setup, so the actor is new
  job: *work
  faults: [{at: OpenSession, do: bad-gateway}, {at: OpenSession, do: drop-response}]
  want: *once

- name: the leader is killed
  setup: {engine: cluster}
  job: *work
  hold: [a]
  moves: [{began: a}, {do: kill-leader}, {resume: a}, &another {suite: {do: call, args: [{effect: b}]}, value: b}]
  want: &both {result: a, effects: [a, b], attempts: [1, 1]}

- name: the leader freezes
  setup: {engine: cluster}
  job: *work
  hold: [a]
  moves: [{began: a}, {do: freeze-leader}, {heartbeats: 2}, {resume: a}, *another]
  want: *both

# The engine has commands.

- name: a cancel interrupts the handler
  job: *work
  hold: [a]
  moves: &cancel [{began: a}, {do: cancel}, {interrupted: cancelled}]
  want: {outcome: cancelled, effects: [a]}

- name: a success counts after a cancel
  job: [{try: *work}, {value: a}]
  hold: [a]
  moves: *cancel
  want: *once

- name: a lease is lost
  job: *work
  hold: [a]
  moves: [{began: a}, {do: take-leases}, {interrupted: lost}]
  want: &uncounted {result: a, effects: [a, a], attempts: [1, 1]}

- name: the session is gone
  job: *work
  hold: [a]
  moves: [{began: a}, {do: close-session}, {interrupted: lost}]
  want: *uncounted

# The worker stops.

- name: a drain lets jobs finish
  job: *work
  hold: [a]
  moves: [{began: a}, {do: drain}, {heartbeats: 2}, {resume: a}, {do: await-exit}]
  want: *once

- name: a stop lets jobs finish
  job: *work
  hold: [a]
  moves: [{began: a}, {do: terminate}, {heartbeats: 2}, {resume: a}, {do: await-exit}]
  want: *once

- name: a stop gives back a job that takes too long
  setup: {stopMs: 1}
  job: *work
  hold: [a]
  moves: [{began: a}, {do: terminate}, {interrupted: shutdown}, {do: await-exit}, {do: start}]
  want: *uncounted

- name: the worker is killed
  setup: {engine: impatient}
  job: *work
  options: {attempts: 100} # more sessions than can expire during a play, however often the machine stalls
  hold: [a]
  moves: [{began: a}, {do: kill}, {do: start}]
  want: {result: a}

# Attempts end.

- name: a failure is retried
  job: *work
  resume: {a: [[{fail: down}], [{bug: oops}]]}
  want: {result: a, attempts: [1, 2, 3]}

- name: the last error is stored
  job: [{effect: a}, {fail: the bank is down}]
  want: {outcome: failed, error: the bank is down, codes: [], attempts: [1, 2, 3]}

- name: a final error is not retried
  job: [{effect: a}, {fail: no such card, final: true}]
  want: {outcome: failed, error: no such card, attempts: [1]}

- name: an error has a code
  job: [{fail: no money, code: declined, final: true}]
  want: {outcome: failed, error: no money, codes: [declined]}

- name: an error sets the delay
  job: [{effect: a}, {fail: later, after: 3600000}]
  moves:
    - {api: JobService/Get, with: {id: $run/1}, until: {job: {attempts: [{error: ~later}]}}}
    - {heartbeats: 2}
    - {do: cancel}
  want: {outcome: cancelled, attempts: [1]}

- name: a snooze uses no attempt
  job: *work
  options: {attempts: 1}
  resume: {a: [[{snooze: 1}]]}
  want: *uncounted

- name: a timeout interrupts the handler
  setup: {timeoutMs: 100}
  job: *work
  options: {timeout: 3600000, attempts: 1}
  hold: [a]
  moves: [{interrupted: timeout}]
  want: {outcome: failed, codes: [heddle.timeout]}

- name: a result is too large
  job: [{effect: a}, {text: 1100000}]
  want: &noResult {result: {heddle_no_result: ~.}, effects: [a]}

- name: a result is too large for a request
  job: [{effect: a}, {text: 5000000}]
  want: *noResult
