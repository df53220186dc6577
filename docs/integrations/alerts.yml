# Alert rules for Prometheus. The manager decides which targets and sites have a problem, and how urgent that is, and
# exports this as tcpmon_problem. It can also send alerts itself (docs/guide/alerts.md). Use only one of the two, or
# you get each alert twice.
#
# Each `for` of those alerts takes the place of a receiver's group_wait. An alert keeps firing while it is muted or the
# manager does not answer, because its end would read as a recovery. It keeps its labels if its target is renamed or
# changes its group.
groups:
  - name: tcpmon
    rules:
      # The firing alerts of a manager that is gone or has only just returned, and the pending ones during a restart.
      - record: tcpmon:held
        expr: |
          max without (alertstate) (
            ALERTS{alertname=~"Tcpmon.+", alertstate="firing"} and on (instance) min_over_time(up[1m]) == 0
            or ALERTS{alertname=~"Tcpmon.+"} and on (instance) (
              tcpmon_problem{problem="ManagerStarting"} == 1
              or last_over_time(tcpmon_problem{problem="ManagerStarting"}[5m]) unless on (instance) tcpmon_build_info
            )
          )
      # The firing alerts, each with its `problem`, and with the name that its target had at the time in `was`.
      - record: tcpmon:firing
        expr: |
          label_replace(
            label_replace(
              label_replace(ALERTS{alertname=~"Tcpmon.+", alertstate="firing"}, "was", "$1", "target", "(.+)"),
              "problem", "$1", "alertname", "Tcpmon(.+)"),
            "problem", "SiteDown", "problem", "AgentAway|AgentUplinkDown")
      # Those whose problem lasts, with the current name in `target`.
      - record: tcpmon:lasting
        expr: |
          (tcpmon:firing * on (instance, was) group_left (target) tcpmon_target_renamed or tcpmon:firing)
          and on (instance, problem, target, agent) tcpmon_problem
      # Those alerts with their original labels, and the announced problems that have none yet. A warning that becomes
      # urgent gets a second alert, and both last until the recovery.
      - record: tcpmon:alerting
        expr: |
          max without (alertstate, problem, was) (
            label_replace(
              label_replace(tcpmon:lasting, "target", "$1", "was", "(.+)")
              or tcpmon_problem{problem!="ManagerStarting"} == 1
                unless on (instance, problem, target, agent, severity) tcpmon:lasting
                unless on (instance, problem, target, agent) tcpmon:lasting{severity="critical"},
              "alertname", "Tcpmon$1", "problem", "(.+)")
          )
          or tcpmon:held

      - alert: TcpmonTargetDown
        expr: tcpmon:alerting{alertname="TcpmonTargetDown"}
        for: 30s
        annotations:
          summary: "{{ $labels.target }} {{ if query (printf \"tcpmon_target_flapping{target=%q} == 1\" $labels.target) }}goes up and down{{ else }}is down{{ end }}"
          description: "{{ range query (printf \"tcpmon_probe_failing{target=%q}\" $labels.target) }}from {{ .Labels.agent }}: {{ .Labels.reason }}. {{ end }}"
      - alert: TcpmonTargetUnsteady
        expr: tcpmon:alerting{alertname="TcpmonTargetUnsteady"}
        for: 30s
        annotations:
          summary: "{{ $labels.target }} has repeated short outages{{ with $labels.agent }} from {{ . }}{{ end }}"
      - alert: TcpmonTargetSlow
        expr: tcpmon:alerting{alertname="TcpmonTargetSlow"}
        for: 30s
        annotations:
          summary: "{{ $labels.target }} answers slowly, or loses packets"
      - alert: TcpmonTargetUnmeasured
        expr: tcpmon:alerting{alertname="TcpmonTargetUnmeasured"}
        for: 30s
        annotations:
          summary: "the state of {{ $labels.target }} is unknown"
      - alert: TcpmonCertificateDue
        expr: tcpmon:alerting{alertname="TcpmonCertificateDue"}
        for: 30s
        annotations:
          summary: "the certificate of {{ $labels.target }} expires soon or is invalid"
      - alert: TcpmonSiteLostTarget
        expr: tcpmon:alerting{alertname="TcpmonSiteLostTarget"}
        for: 30s
        annotations:
          summary: "{{ $labels.target }} is unreachable from {{ $labels.agent }}"
      # A site's outage has one of the next two names, which it keeps however it shows later. It is noticed late, so
      # only half of the wait remains.
      - alert: TcpmonAgentAway
        expr: |
          max without (alertname) (tcpmon:alerting{alertname=~"TcpmonSiteDown|TcpmonAgentAway"})
          and on (instance, agent) (ALERTS{alertname="TcpmonAgentAway"} or tcpmon_agent_connected == 0)
          unless on (instance, agent) ALERTS{alertname="TcpmonAgentUplinkDown"}
        for: 15s
        annotations:
          summary: "no contact with agent {{ $labels.agent }}"
      - alert: TcpmonAgentUplinkDown
        expr: |
          max without (alertname) (tcpmon:alerting{alertname=~"TcpmonSiteDown|TcpmonAgentUplinkDown"})
          unless on (instance, agent) ALERTS{alertname="TcpmonAgentAway"}
        for: 15s
        annotations:
          summary: "agent {{ $labels.agent }} has lost its uplink"
      - alert: TcpmonSiteUnsteady
        expr: tcpmon:alerting{alertname="TcpmonSiteUnsteady"}
        for: 30s
        annotations:
          summary: "the site of {{ $labels.agent }} has repeated short outages"
      - alert: TcpmonLineDegraded
        expr: tcpmon:alerting{alertname="TcpmonLineDegraded"}
        for: 30s
        annotations:
          summary: "the line of {{ $labels.agent }} is degraded"
      - alert: TcpmonLinePoor
        expr: tcpmon:alerting{alertname="TcpmonLinePoor"}
        for: 30s
        annotations:
          summary: "the line of {{ $labels.agent }} is or was recently slow, lossy or unsteady"
      - alert: TcpmonLineOnBackup
        expr: tcpmon:alerting{alertname="TcpmonLineOnBackup"}
        for: 30s
        annotations:
          summary: "{{ $labels.agent }} is on its backup line"
      - alert: TcpmonAgentCannotStore
        expr: tcpmon:alerting{alertname="TcpmonAgentCannotStore"}
        for: 30s
        annotations:
          summary: "agent {{ $labels.agent }} cannot store results"
      - alert: TcpmonAgentTrouble
        expr: tcpmon:alerting{alertname="TcpmonAgentTrouble"}
        for: 30s
        annotations:
          summary: "agent {{ $labels.agent }} does not work properly: see tcpmon-manager status"
      # The manager announces a configuration that was rejected, but not one that is just never confirmed.
      - alert: TcpmonAgentConfigNotTaken
        expr: |
          max without (alertname, severity) (tcpmon:alerting{alertname="TcpmonAgentConfigNotTaken"})
          or on (instance, agent) min_over_time(tcpmon_agent_config_pending[5m]) == 1
            and tcpmon_agent_config_pending offset 5m == 1
            and min_over_time(tcpmon_agent_connected[5m]) == 1
            unless on (instance, agent) (
              tcpmon_agent_muted == 1
              unless on (instance, agent) ALERTS{alertname="TcpmonAgentConfigNotTaken", alertstate="firing"}
            )
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "agent {{ $labels.agent }} does not accept its configuration"

      # The remaining alerts are about the monitoring itself.
      - alert: TcpmonManagerTooOld
        expr: |
          tcpmon_build_info{program="tcpmon-manager", version=~"0[.][0-7][.].*"}
          or tcpmon_build_info{program="tcpmon-manager", version=~"0[.]8[.].*"} unless on (instance) tcpmon_problem
          or max without (alertname, severity) (tcpmon:held{alertname="TcpmonManagerTooOld"})
            unless on (instance) tcpmon_build_info
        labels:
          severity: critical
        annotations:
          summary: "the manager at {{ $labels.instance }} is too old for these rules, so no outage causes an alert"
          description: "Upgrade it from {{ $labels.version }}, or load the alerts.yml of that release."
      - alert: TcpmonProbesSkipped
        expr: |
          rate(tcpmon_agent_skipped_probes_total[10m]) > 0.1
          unless on (instance, agent) (
            tcpmon_agent_muted == 1
            unless on (instance, agent) ALERTS{alertname="TcpmonProbesSkipped", alertstate="firing"}
          )
          or max without (alertname, severity) (tcpmon:held{alertname="TcpmonProbesSkipped"})
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "agent {{ $labels.agent }} skips probes"
      - alert: TcpmonFleetFileRejected
        expr: |
          tcpmon_fleet_file_rejected == 1
          or max without (alertname, severity) (tcpmon:held{alertname="TcpmonFleetFileRejected"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the manager at {{ $labels.instance }} rejects its fleet file: see tcpmon-manager status"
      - alert: TcpmonReceiverFailing
        expr: |
          tcpmon_alert_failing == 1
          or max without (alertname, severity) (tcpmon:held{alertname="TcpmonReceiverFailing"})
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "alert {{ $labels.receiver }} reaches nobody"
      - alert: TcpmonExportFailing
        expr: |
          tcpmon_export_failing == 1
          or max without (alertname, severity) (tcpmon:held{alertname="TcpmonExportFailing"})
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
          or max without (alertname, severity) (tcpmon:held{alertname="TcpmonHistoryHasHoles"})
        labels:
          severity: warning
        annotations:
          summary: "results are missing from the history: see tcpmon-manager audit"
