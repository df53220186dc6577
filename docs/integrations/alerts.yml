# Alert rules for Prometheus. They use the manager's metrics: the manager decides which targets are down, and which
# are muted. It can also send alerts itself (docs/guide.md). Use only one of the two, or you get each alert twice.
#
# As with the manager's own alerts, an outage must last 30 seconds, and a flapping target causes a single alert that
# resolves once the target has been up for 5 minutes. Alerts keep firing while the manager does not answer.
# Nothing starts firing while it is muted. Muting doesn't end an alert that is already firing, which would read as a
# recovery, but pausing its target does. An alert about a target keeps its labels if that is renamed or changes its group.
groups:
  - name: tcpmon
    rules:
      # The firing alerts of a manager that is gone or has only just returned, and the pending ones during a restart.
      - record: tcpmon:held
        expr: |
          max without (alertstate, severity) (
            ALERTS{alertname=~"Tcpmon.+", alertstate="firing"} and on (instance) min_over_time(up[1m]) == 0
            or ALERTS{alertname=~"Tcpmon.+"} and on (instance) last_over_time(tcpmon_target_state{state="up"}[5m])
              unless on (instance) (tcpmon_target_state or tcpmon_fleet_file_rejected)
          )
      # What keeps each alert about a target firing. An outage lasts while the target is unknown or unreachable. A target
      # that is cut off is left to the alerts about its agents. The manager decides when a certificate is due, by cert_days.
      - record: tcpmon:problem
        expr: |
          (
            label_replace(
              max without (state) (max_over_time(tcpmon_target_state{state=~"down|unreachable|stale|unknown"}[5m])) == 1
                and on (instance, target) tcpmon_target_state
              or tcpmon_target_flapping == 1,
              "alertname", "TcpmonTargetDown", "", "")
            or label_replace(
              tcpmon_target_state{state="slow"} == 1,
              "alertname", "TcpmonTargetSlow", "", "")
            or label_replace(
              max without (state) (tcpmon_target_state{state=~"stale|unknown"}) == 1
              unless on (instance, target) tcpmon_heartbeat_waiting == 1
              unless on (instance, target) tcpmon_target_cut_off == 1,
              "alertname", "TcpmonTargetUnmeasured", "", "")
            or label_replace(
              tcpmon_target_cert_due == 1,
              "alertname", "TcpmonCertificateDue", "", "")
          )
          unless on (instance, target) tcpmon_target_paused == 1
          unless on (instance, target) label_replace(tcpmon_target_renamed, "target", "$1", "was", "(.+)")
      # The firing alerts whose problem lasts, with the target's current name in `target` and its name at the time in `was`.
      - record: tcpmon:lasting
        expr: |
          (
            label_replace(ALERTS{alertstate="firing", alertname=~"Tcpmon.+"}, "was", "$1", "target", "(.+)")
              * on (instance, was) group_left (target) tcpmon_target_renamed
            or label_replace(ALERTS{alertstate="firing", alertname=~"Tcpmon.+"}, "was", "$1", "target", "(.+)")
          )
          and on (instance, target, alertname) tcpmon:problem
      # Those alerts with their original labels, and the problems that may start a new one.
      - record: tcpmon:alerting
        expr: |
          max without (alertstate, severity, was) (label_replace(tcpmon:lasting, "target", "$1", "was", "(.+)"))
          or (
            tcpmon:problem
            unless on (instance, target, alertname) tcpmon:lasting
            unless on (instance, target) tcpmon_target_muted == 1
          )
          or tcpmon:held
      - alert: TcpmonTargetDown
        expr: |
          tcpmon:alerting{alertname="TcpmonTargetDown"}
          and on (instance, target) (
            ALERTS{alertname="TcpmonTargetDown", alertstate="firing"}
            or tcpmon_target_state{state="down"} == 1
              and on (instance, target) tcpmon_target_state{state="down"} offset 30s == 1
              unless on (instance, target) min_over_time(tcpmon_target_state{state="down"}[30s]) == 0
            or tcpmon_target_flapping == 1
          )
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.target }} {{ if query (printf \"tcpmon_target_flapping{target=%q} == 1\" $labels.target) }}goes up and down{{ else }}is down{{ end }}"
          description: "{{ range query (printf \"tcpmon_probe_failing{target=%q}\" $labels.target) }}from {{ .Labels.agent }}: {{ .Labels.reason }}. {{ end }}"
      - alert: TcpmonTargetSlow
        expr: tcpmon:alerting{alertname="TcpmonTargetSlow"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.target }} answers slowly"
      - alert: TcpmonTargetUnmeasured
        expr: tcpmon:alerting{alertname="TcpmonTargetUnmeasured"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the state of {{ $labels.target }} is unknown"
      - alert: TcpmonCertificateDue
        expr: tcpmon:alerting{alertname="TcpmonCertificateDue"}
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "the certificate of {{ $labels.target }} expires soon or is invalid"
      # 1 while a site is away or has lost its uplink. Several of the next rules read their own previous value, or that
      # of a later rule, so their order matters.
      - record: tcpmon:site_down
        expr: tcpmon_agent_uplink_down == 1 or tcpmon_agent_connected == bool 0
      # A site's downtime since it was last up for 90 seconds.
      - record: tcpmon:site_down_seconds
        expr: |
          (
            tcpmon:site_down_seconds + tcpmon:site_down * (time() - timestamp(tcpmon:site_down_seconds))
            or tcpmon:site_down_seconds
            or tcpmon:site_down * 0
          )
          and max_over_time(tcpmon:site_down[90s]) == 1
      # The length of its current outage.
      - record: tcpmon:site_outage_seconds
        expr: |
          (tcpmon:site_outage_seconds + time() - timestamp(tcpmon:site_outage_seconds) or tcpmon:site_down * 0)
          and last_over_time(tcpmon:site_down[90s]) == 1
      - record: tcpmon:site_recovered
        expr: tcpmon:site_outage and tcpmon:site_down == 0
      # A site is unsteady while it has any.
      - record: tcpmon:site_recent_outages
        expr: count_over_time(tcpmon:site_recovered[12h])
      # The outages that count. The manager holds an alert back during the agent's outage_after, or while its own line is down.
      - record: tcpmon:site_outage
        expr: |
          tcpmon:site_outage_seconds >= 30
          unless (
            (tcpmon_agent_muted == 1 or tcpmon_agent_alert_held == 1 unless tcpmon:site_recent_outages)
            unless tcpmon:site_outage
          )
      # An outage causes one of the next two alerts, which ends after 90 good seconds. At an unsteady site, the downtime
      # must add up to three minutes.
      - alert: TcpmonAgentAway
        expr: |
          tcpmon:site_down_seconds and on (instance, agent) (
            ALERTS{alertname="TcpmonAgentAway"}
            or tcpmon_agent_connected == 0
              and (
                tcpmon:site_outage_seconds >= 120 unless tcpmon:site_recent_outages
                or tcpmon:site_down_seconds >= 180 and tcpmon:site_recent_outages
              )
              unless on (instance, agent) (
                tcpmon_agent_muted == 1 or tcpmon_agent_alert_held == 1 or ALERTS{alertname="TcpmonAgentUplinkDown"}
              )
          )
          or max without (alertname) (tcpmon:held{alertname="TcpmonAgentAway"})
        labels:
          severity: critical
        annotations:
          summary: "no contact with agent {{ $labels.agent }}"
      - alert: TcpmonAgentUplinkDown
        expr: |
          tcpmon:site_down_seconds and on (instance, agent) (
            ALERTS{alertname="TcpmonAgentUplinkDown"}
            or tcpmon_agent_uplink_down == 1
              and (
                tcpmon:site_outage_seconds >= 30 unless tcpmon:site_recent_outages
                or tcpmon:site_down_seconds >= 180 and tcpmon:site_recent_outages
              )
              unless on (instance, agent) (
                tcpmon_agent_muted == 1 or tcpmon_agent_alert_held == 1 or ALERTS{alertname="TcpmonAgentAway"}
              )
          )
          or max without (alertname) (tcpmon:held{alertname="TcpmonAgentUplinkDown"})
        labels:
          severity: critical
        annotations:
          summary: "agent {{ $labels.agent }} has lost its uplink"
      # Shorter repeats cause one warning, which lasts until the site is steady.
      - alert: TcpmonSiteUnsteady
        expr: |
          tcpmon:site_recent_outages and tcpmon:site_down and on (instance, agent) (
            ALERTS{alertname="TcpmonSiteUnsteady"}
            or tcpmon:site_recovered and tcpmon:site_recent_outages > 1
              unless on (instance, agent) (tcpmon_agent_muted == 1 or ALERTS{alertname=~"TcpmonAgentAway|TcpmonAgentUplinkDown"})
          )
          or max without (alertname) (tcpmon:held{alertname="TcpmonSiteUnsteady"})
        labels:
          severity: warning
        annotations:
          summary: "the site of {{ $labels.agent }} has repeated short outages"
      # The targets that each agent has reached, under their current names.
      - record: tcpmon:reached
        expr: |
          (
            tcpmon_probe_up == 1
            or last_over_time(tcpmon:reached[5m])
            or max without (was) (
              label_replace(tcpmon:reached, "was", "$1", "target", "(.+)") * on (instance, was) group_left (target) tcpmon_target_renamed
            )
          )
          and on (instance, target) tcpmon_target_state{state="up"}
      # Only a warning, because the metrics don't say whether the site needs the target. The alert outlasts an outage of either.
      - alert: TcpmonSiteLostTarget
        expr: |
          tcpmon_probe_up == 0 and tcpmon:reached
            and on (instance, target) tcpmon_target_up == 1
            unless on (instance, target) tcpmon_target_muted == 1
            unless on (instance, agent) (tcpmon_agent_muted == 1 or tcpmon:site_down == 1)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="TcpmonSiteLostTarget", alertstate="firing"})
            and (tcpmon_probe_up == 0 or tcpmon:reached and on (instance, agent) tcpmon:site_down_seconds)
            unless on (instance, target) tcpmon_target_paused == 1
          or max without (alertname) (tcpmon:held{alertname="TcpmonSiteLostTarget"})
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.target }} is unreachable from {{ $labels.agent }}"
      # A manager before 0.7.0 has no grades.
      - alert: TcpmonLineDegraded
        expr: |
          (
            max without (grade) (tcpmon_line_alert{grade="severe"})
            or max without (state) (tcpmon_line_state{state="degraded"})
          ) == 1
          unless on (instance, agent) (
            tcpmon_agent_muted == 1
            unless on (instance, agent) ALERTS{alertname="TcpmonLineDegraded", alertstate="firing"}
          )
          or max without (alertname) (tcpmon:held{alertname="TcpmonLineDegraded"})
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "the line of {{ $labels.agent }} is degraded"
      # The manager keeps this alert open while mild symptoms come and go.
      - alert: TcpmonLinePoor
        expr: |
          max without (grade) (tcpmon_line_alert{grade="mild"}) == 1
          unless on (instance, agent) (
            tcpmon_agent_muted == 1
            unless on (instance, agent) ALERTS{alertname="TcpmonLinePoor", alertstate="firing"}
          )
          or max without (alertname) (tcpmon:held{alertname="TcpmonLinePoor"})
        for: 30s
        labels:
          severity: info
        annotations:
          summary: "the line of {{ $labels.agent }} is or was recently slow, lossy or unsteady"
      - alert: TcpmonLineOnBackup
        expr: |
          tcpmon_line_backup == 1
          unless on (instance, agent) (
            tcpmon_agent_muted == 1
            unless on (instance, agent) ALERTS{alertname="TcpmonLineOnBackup", alertstate="firing"}
          )
          or max without (alertname) (tcpmon:held{alertname="TcpmonLineOnBackup"})
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.agent }} is on its backup line"
      - alert: TcpmonAgentCannotStore
        expr: |
          tcpmon_agent_spool_trouble == 1
          unless on (instance, agent) (
            tcpmon_agent_muted == 1
            unless on (instance, agent) ALERTS{alertname="TcpmonAgentCannotStore", alertstate="firing"}
          )
          or max without (alertname) (tcpmon:held{alertname="TcpmonAgentCannotStore"})
        labels:
          severity: critical
        annotations:
          summary: "agent {{ $labels.agent }} cannot store results"
      - alert: TcpmonAgentConfigNotTaken
        expr: |
          (
            tcpmon_agent_config_rejected == 1
            or tcpmon_agent_config_pending == 1
              and on (instance, agent) tcpmon_agent_connected == 1
          )
          unless on (instance, agent) (
            tcpmon_agent_muted == 1
            unless on (instance, agent) ALERTS{alertname="TcpmonAgentConfigNotTaken", alertstate="firing"}
          )
          or max without (alertname) (tcpmon:held{alertname="TcpmonAgentConfigNotTaken"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "agent {{ $labels.agent }} does not accept its configuration"
      - alert: TcpmonProbesSkipped
        expr: |
          rate(tcpmon_agent_skipped_probes_total[10m]) > 0.1
          unless on (instance, agent) (
            tcpmon_agent_muted == 1
            unless on (instance, agent) ALERTS{alertname="TcpmonProbesSkipped", alertstate="firing"}
          )
          or max without (alertname) (tcpmon:held{alertname="TcpmonProbesSkipped"})
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "agent {{ $labels.agent }} skips probes"
      - alert: TcpmonFleetFileRejected
        expr: |
          tcpmon_fleet_file_rejected == 1
          or max without (alertname) (tcpmon:held{alertname="TcpmonFleetFileRejected"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the manager at {{ $labels.instance }} rejects its fleet file: see tcpmon-manager status"
      - alert: TcpmonReceiverFailing
        expr: |
          tcpmon_alert_failing == 1
          or max without (alertname) (tcpmon:held{alertname="TcpmonReceiverFailing"})
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "alert {{ $labels.receiver }} reaches nobody"
      - alert: TcpmonExportFailing
        expr: |
          tcpmon_export_failing == 1
          or max without (alertname) (tcpmon:held{alertname="TcpmonExportFailing"})
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "export {{ $labels.export }} is failing"
      - alert: TcpmonResultsLost
        expr: increase(tcpmon_export_missed_records_total[1h]) > 0 or increase(tcpmon_export_refused_results_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "export {{ $labels.export }} lost results"
      - alert: TcpmonManagerGone
        expr: up{job="tcpmon-manager"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "the manager at {{ $labels.instance }} does not answer"
      # For an agent that replaces blackbox_exporter with on-demand probes.
      - alert: TcpmonAgentGone
        expr: up{job="tcpmon-agent"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "the agent at {{ $labels.instance }} does not answer"
      - alert: TcpmonHistoryHasHoles
        expr: |
          tcpmon_history_missing_records_total > 0
          or max without (alertname) (tcpmon:held{alertname="TcpmonHistoryHasHoles"})
        labels:
          severity: warning
        annotations:
          summary: "results are missing from the history: see tcpmon-manager audit"
