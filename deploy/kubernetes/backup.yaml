# Makes a backup every hour. Choose a storage class that outlasts the workers.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: tenure-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 40Gi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: tenure-backup
spec:
  schedule: "@hourly"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        metadata:
          labels:
            # Another name than that of the nodes, so that no Service leads here.
            app.kubernetes.io/name: tenure-backup
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: backup
              image: tenure:local
              args: [backup, run, /var/lib/tenure/backups, --keep-days, "35"]
              env:
                - name: TENURE_ENDPOINTS
                  value: tenure-1.tenure.tenure.svc:7101,tenure-2.tenure.tenure.svc:7101,tenure-3.tenure.tenure.svc:7101
                - { name: TENURE_TLS_AUTHORITY, value: /etc/tenure/secrets/authority.crt }
                - { name: TENURE_TLS_CERTIFICATE, value: /etc/tenure/secrets/backup.crt }
                - { name: TENURE_TLS_KEY, value: /etc/tenure/secrets/backup.key }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - { name: backups, mountPath: /var/lib/tenure }
                - { name: secrets, mountPath: /etc/tenure/secrets, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: tenure-backups
            - name: secrets
              secret:
                secretName: tenure
                # Mode 0440, and none of the nodes' keys.
                defaultMode: 288
                items:
                  - { key: authority.crt, path: authority.crt }
                  - { key: backup.crt, path: backup.crt }
                  - { key: backup.key, path: backup.key }
