apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tenure
spec:
  serviceName: tenure
  # Do not scale: members change only by `tenure member`.
  replicas: 3
  # The pods are tenure-1 to tenure-3, like the ids of the first nodes.
  ordinals:
    start: 1
  # No node is ready without a quorum, so no pod can wait for the one before it.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app.kubernetes.io/name: tenure
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tenure
    spec:
      # A planned stop takes at most 25 s.
      terminationGracePeriodSeconds: 30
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
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: tenure
      containers:
        - name: tenure
          image: tenure:local
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: TENURE_CONFIG
              value: /etc/tenure/nodes/$(POD_NAME).toml
            # These two are for `kubectl exec tenure-1 -- tenure …`.
            - name: TENURE_ENDPOINTS
              value: tenure-1.tenure.tenure.svc:7101,tenure-2.tenure.tenure.svc:7101,tenure-3.tenure.tenure.svc:7101
            - name: TENURE_TLS_AUTHORITY
              value: /etc/tenure/secrets/authority.crt
          ports:
            - { name: api, containerPort: 7101 }
            - { name: peer, containerPort: 7102 }
            - { name: redis, containerPort: 6379 }
            - { name: sentinel, containerPort: 26379 }
            - { name: http, containerPort: 7180 }
          # The node listens only after it has recovered its log. This allows 10 minutes.
          startupProbe:
            httpGet: { scheme: HTTPS, port: http, path: /livez }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          # Does not depend on other nodes.
          livenessProbe:
            httpGet: { scheme: HTTPS, port: http, path: /livez }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          # Needs a quorum. Rolling updates and evictions wait for it.
          readinessProbe:
            httpGet: { scheme: HTTPS, port: http, path: /readyz }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # No CPU limit: a throttled leader misses its heartbeats.
          resources:
            requests: { cpu: "1", memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          # No subPath: renewed certificates would not reach the pod.
          volumeMounts:
            - { name: data, mountPath: /var/lib/tenure }
            - { name: nodes, mountPath: /etc/tenure/nodes, readOnly: true }
            - { name: secrets, mountPath: /etc/tenure/secrets, readOnly: true }
      volumes:
        - name: nodes
          configMap:
            name: tenure
        - name: secrets
          secret:
            secretName: tenure
            # Mode 0440: the node reads the files through fsGroup.
            defaultMode: 288
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
