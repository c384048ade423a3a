# What handlers can do beyond returning a result.

- name: a step is not repeated
  job: [{list: [{step: a}, {step: b}]}]
  resume: {a: [[{value: first}]], b: [[{fail: down}]]}
  want: {result: [first, b], effects: [a, b, b]}

- name: steps survive faults
  job: [{list: [{step: a}, {step: b}]}]
  atEveryWrite: [kill-before, kill-after, drop-response, repeat]
  want: {result: [a, b], effects: [a, b]}

- name: the final error of a step is stored
  job: [{list: [{try: [{step: a}]}, {effect: b}]}]
  resume: {a: [[{fail: no money, code: declined, final: true}]], b: [[{fail: down}]]}
  want: {result: [{codes: [declined]}, b], effects: [a, b, b]}

- name: the stored steps cannot be read at once
  job: [{step: a}, {effect: b}]
  resume: {b: [[{fail: down}]]}
  faults: [{at: ReadSteps, do: drop-response}]
  want: {effects: [a, b, b], attempts: [1, 1, 2]}

- name: log lines are stored once
  job: [{log: one}, {log: "two ✓"}]
  faults: [{at: Tell, do: drop-response}]
  moves: [{api: ProgressService/Logs, until: {lines: [{text: ~one}, {text: "~two ✓"}]}}]
  want: {}

- name: progress is shown while the job runs
  job: [{progress: [3, 10]}, {effect: a}]
  hold: [a]
  moves: [{api: ProgressService/Get, until: {progress: {done: "3", total: "10"}}}, {resume: a}]
  want: {}

- name: a silent handler times out
  job: [{effect: a}]
  options: {heartbeatTimeout: 100, attempts: 1}
  hold: [a]
  moves: [{interrupted: timeout}]
  want: {outcome: failed, codes: [heddle.timeout]}

- name: a handler that ignores a cancel keeps its lease
  job: [{effect: a, deaf: true}]
  hold: [a]
  moves: [{began: a}, {do: cancel}, {heartbeats: 2}, {resume: a}]
  want: {result: a, effects: [a]}

- name: only the attempt that succeeds adds jobs
  job:
    - then: [{name: b, script: [{effect: b}]}, {name: c, script: [{effect: c}], after: [b]}]
    - effect: a
  resume: {a: [[{fail: down}]]}
  want: {effects: [a, a, b, c]}
