# Flows with branches that run side by side. They do not change language, since Go has no branches.

# The steps share a name, so a round that hands out the answers in another order gives each branch the result of another.
- name: all, with answers in the order a b c
  flow: &all
    - list:
        - all:
            - [{run: &a [{effect: a}], options: {name: a}}, {step: label, body: [{value: after a}]}]
            - [{run: &b [{effect: b}], options: {name: b}}, {step: label, body: [{value: after b}]}]
            - [{run: &c [{effect: c}], options: {name: c}}, {step: label, body: [{value: after c}]}]
        - receive: go
  hold: [a, b, c]
  moves: [{resume: a}, {ended: label}, {resume: b}, {ended: label#2}, {resume: c}, {parked: go}, {post: go}]
  want: &labelled {result: [[after a, after b, after c], null], effects: [a, b, c], anyOrder: true}

- name: all, with answers in the order a c b
  flow: *all
  hold: [a, b, c]
  moves: [{resume: a}, {ended: label}, {resume: c}, {ended: label#2}, {resume: b}, {parked: go}, {post: go}]
  want: *labelled

- name: all, with answers in the order b a c
  flow: *all
  hold: [a, b, c]
  moves: [{resume: b}, {ended: label}, {resume: a}, {ended: label#2}, {resume: c}, {parked: go}, {post: go}]
  want: *labelled

- name: all, with answers in the order b c a
  flow: *all
  hold: [a, b, c]
  moves: [{resume: b}, {ended: label}, {resume: c}, {ended: label#2}, {resume: a}, {parked: go}, {post: go}]
  want: *labelled

- name: all, with answers in the order c a b
  flow: *all
  hold: [a, b, c]
  moves: [{resume: c}, {ended: label}, {resume: a}, {ended: label#2}, {resume: b}, {parked: go}, {post: go}]
  want: *labelled

- name: all, with answers in the order c b a
  flow: *all
  hold: [a, b, c]
  moves: [{resume: c}, {ended: label}, {resume: b}, {ended: label#2}, {resume: a}, {parked: go}, {post: go}]
  want: *labelled

- name: race, with answers in the order a b c
  flow: &race
    - list:
        - race: [[{run: *a, options: {name: a}}], [{run: *b, options: {name: b}}], [{run: *c, options: {name: c}}]]
        - receive: go
  hold: [a, b, c]
  moves: [{resume: a}, {parked: go}, {resume: b}, {ended: b}, {resume: c}, {ended: c}, {post: go}]
  want: {result: [a, null]}

- name: race, with answers in the order a c b
  flow: *race
  hold: [a, b, c]
  moves: [{resume: a}, {parked: go}, {resume: c}, {ended: c}, {resume: b}, {ended: b}, {post: go}]
  want: {result: [a, null]}

- name: race, with answers in the order b a c
  flow: *race
  hold: [a, b, c]
  moves: [{resume: b}, {parked: go}, {resume: a}, {ended: a}, {resume: c}, {ended: c}, {post: go}]
  want: {result: [b, null]}

- name: race, with answers in the order b c a
  flow: *race
  hold: [a, b, c]
  moves: [{resume: b}, {parked: go}, {resume: c}, {ended: c}, {resume: a}, {ended: a}, {post: go}]
  want: {result: [b, null]}

- name: race, with answers in the order c a b
  flow: *race
  hold: [a, b, c]
  moves: [{resume: c}, {parked: go}, {resume: a}, {ended: a}, {resume: b}, {ended: b}, {post: go}]
  want: {result: [c, null]}

- name: race, with answers in the order c b a
  flow: *race
  hold: [a, b, c]
  moves: [{resume: c}, {parked: go}, {resume: b}, {ended: b}, {resume: a}, {ended: a}, {post: go}]
  want: {result: [c, null]}

- name: the order of answers is not that of their ends
  # The child ends first, but the round that runs the step does not see that.
  flow: [{list: [{race: [[{run: *a}], [{step: b}]]}, {receive: go}]}]
  hold: [a, b]
  moves: &childFirst
    - {began: b}
    - {resume: a}
    - {api: WorkflowService/Wait, with: {workflowId: $run, path: script}, until: {ended: true}}
    - {resume: b}
    - {parked: go}
    - {post: go}
  want: {result: [b, null]}

- name: a race that no call follows keeps its winner
  flow: [{all: [[{receive: go}], [{race: [[{run: *a}], [{step: b}]]}]]}]
  hold: [a, b]
  moves: *childFirst
  want: {result: [null, b]}

- name: steps run side by side
  flow: [{all: [[{step: a}], [{step: b}]]}]
  hold: [a, b]
  moves: [{began: a}, {resume: b}, {resume: a}]
  want: {result: [a, b], effects: [a, b], anyOrder: true}

- name: branches survive faults
  flow: [{all: [[{run: [{value: 1}]}, {step: label, body: [{value: a}]}], [{step: label, body: [{value: b}]}]]}]
  atEveryWrite: [kill-after, drop-response, repeat]
  want: {result: [a, b], calls: [script, label, label#2]}

- name: a child is undone although another branch has failed first
  flow: [{all: [[{run: [{try: *a}], undoWith: [{step: undo a}]}], [{run: *b}]]}]
  hold: [a, b]
  moves: [{began: a}, {resume: b, with: &final [{fail: no money, final: true}]}, {interrupted: cancelled}]
  want: {outcome: failed, error: no money, mark: undone, effects: [a, b, undo a], anyOrder: true}

- name: the loser of a race fails later
  flow: [{race: [[{run: *a}], [{sleep: nap, ms: 5}]]}, {receive: go}]
  hold: [a]
  moves: [{parked: go}, {resume: a, with: *final}, {ended: script}, {post: go, with: 7}]
  want: {result: 7}

- name: a receive that has lost a race does not swallow a message
  flow: [{race: [[{receive: go}], [{sleep: nap, ms: 5}]]}, {receive: go}]
  moves: [{stuck: '"go"'}, &force {api: WorkflowService/Cancel, with: {workflowId: $run, force: true}}]
  want: {outcome: cancelled}

- name: a foreign promise fails the round
  flow: [{foreign: true}]
  moves: [{stuck: step}, *force]
  want: {outcome: cancelled}

- name: more than a hundred children
  flow:
    - all: [&ten [{all: [&one [{run: [{value: 1}]}], *one, *one, *one, *one, *one, *one, *one, *one, *one]}],
        *ten, *ten, *ten, *ten, *ten, *ten, *ten, *ten, *ten, *one]
  want: {result: [&ones [1, 1, 1, 1, 1, 1, 1, 1, 1, 1], *ones, *ones, *ones, *ones, *ones, *ones, *ones, *ones, *ones, 1]}
