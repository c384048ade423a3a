# Alert rules for Prometheus. Name this file in rule_files, and change the thresholds to suit your work.
# They expect that the scrape job of the engines is called "heddle", or begins so. Give each cluster a job of its own.
groups:
  - name: heddle-work
    rules:
      - alert: HeddleKindFails
        expr: |
          sum by (job, kind) (increase(heddle_attempts_total{outcome=~"failed|retried"}[10m])) >= 5
          and
          sum by (job, kind) (increase(heddle_attempts_total{outcome=~"failed|retried"}[10m]))
            / sum by (job, kind) (increase(heddle_attempts_total[10m])) > 0.2
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: More than a fifth of the attempts of {{ $labels.kind }} fail. The overview has the cause.
      - alert: HeddleJobsWaitLong
        expr: |
          max by (job, queue) (heddle_queue_longest_wait_seconds) > 900
          unless max by (job, queue) (heddle_queue_paused) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A job in the queue {{ $labels.queue }} has been due for more than 15 minutes. Its page says what it waits for.
      - alert: HeddleNoWorker
        expr: max by (job) (heddle_problems{type="no_worker"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Jobs are due, but no connected worker takes them. The overview names the queue.
      - alert: HeddleJobsHeldBack
        expr: max by (job) (max_over_time(heddle_problems{type="held_back"}[2m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: For 15 minutes, a provider has been turning jobs away, or workers cannot decrypt them. The overview has the reason.
      - alert: HeddleWorkWaitsForNewerCode
        # The metric counts only work that has waited for ten minutes.
        expr: max by (job) (max_over_time(heddle_problems{type="declined"}[2m])) > 0
        labels: {severity: critical}
        annotations:
          summary: Jobs or flows have been waiting for newer code for ten minutes. The overview names the field or change.
      - alert: HeddleCommitsLost
        expr: max by (job) (heddle_problems{type="lost_commits"}) > 0
        labels: {severity: critical}
        annotations:
          summary: A failover of Postgres has lost acknowledged commits. Follow the checklist of a restore.
      - alert: HeddleScheduleSkips
        expr: sum by (job, schedule) (increase(heddle_schedule_skipped_total[1h])) > 1.5
        labels: {severity: warning}
        annotations:
          summary: The schedule {{ $labels.schedule }} has skipped several times in the last hour, because an earlier run has not ended.
      - alert: HeddleScheduleInTrouble
        expr: sum by (job) (heddle_problems{type=~"schedule_fails|schedule_skips"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A schedule has failed, or has not run at its last two times. The overview names it.
  - name: heddle-flows
    rules:
      - alert: HeddleFlowsStuck
        expr: max by (job, kind) (heddle_flows_stuck) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Flows of {{ $labels.kind }} are stuck, because their code fails. The overview has the error.
      - alert: HeddleUndoTakesLong
        # Flows that wait for newer code have the label "fix" too, but are not in heddle_flows_stuck.
        expr: |
          max by (job, kind) (
            heddle_flows_longest_wait_seconds{undoing="true", waiting_for="failing"}
            or (heddle_flows_longest_wait_seconds{undoing="true", waiting_for="fix"} and on (job, kind) heddle_flows_stuck > 0)
          ) > 900
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A flow of {{ $labels.kind }} has been failing to undo its work for more than 15 minutes. "heddle flows KIND" has the error.
      - alert: HeddleFlowsLeftWork
        expr: max by (job, kind) (heddle_flows_open_marks) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Flows of {{ $labels.kind }} have ended, and their work may not be undone. Search for problem:mark.
      - alert: HeddleMailboxFills
        expr: max by (job, kind) (heddle_flows_filling_mailboxes) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Mailboxes of {{ $labels.kind }} are more than half full, and a full one refuses posts. Search for problem:mailbox.
  - name: heddle-engines
    rules:
      - alert: HeddleEngineDown
        expr: up{job=~"heddle.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot reach the engine {{ $labels.instance }}.
      - alert: HeddleNoLeader
        expr: |
          count by (job) (up{job=~"heddle.*"}) unless max by (job) (heddle_leader) == 1
          or absent(up{job=~"heddle.*"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No engine hands out jobs. Run "engine cluster status".
      - alert: HeddleTrouble
        expr: heddle_trouble == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The engine {{ $labels.instance }} has a problem. Run "engine cluster status".
      - alert: HeddleWritesFail
        expr: sum by (job) (increase(heddle_flush_failures_total[2m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The leader cannot record how jobs end. Its log has the error of Postgres.
      - alert: HeddleOldTransaction
        expr: max by (job) (heddle_postgres_oldest_transaction_seconds) > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A transaction has been open for more than 30 minutes, so Postgres cannot clear away dead rows. The page Cluster shows it.
      - alert: HeddleCertificateExpires
        expr: heddle_certificate_not_after_seconds - time() < 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.instance }} expires within a week.
