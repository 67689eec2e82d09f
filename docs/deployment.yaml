# A three-node cluster on Kubernetes. See deployment.md.
apiVersion: v1
kind: Service
metadata:
  name: vatnode
spec:
  clusterIP: None # headless: the name resolves to the addresses of all pods
  publishNotReadyAddresses: true # nodes find each other before they are ready
  selector:
    app: vatnode
  ports:
    - name: vats
      port: 4711
    - name: gossip
      port: 7946
    - name: gossip-udp
      port: 7946
      protocol: UDP
---
apiVersion: apps/v1
kind: StatefulSet # a node keeps its name and volume when its pod is replaced
metadata:
  name: vatnode
spec:
  serviceName: vatnode
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: vatnode
  template:
    metadata:
      labels:
        app: vatnode
    spec:
      terminationGracePeriodSeconds: 30 # a few seconds longer than --grace, at least
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000 # lets the node write to its volume, and read the secret
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: vatnode
          image: registry.example.com/vatnode:1
          args:
            - run
            - --name=$(POD_NAME)
            - --listen=[$(POD_IP)]:4711 # IPv6 needs the brackets, and IPv4 ignores them
            - --gossip=[$(POD_IP)]:7946
            - --join=vatnode:7946 # only one pod has to respond
            - --gossip-key=/etc/vatnode/gossip.key
            - --health=[$(POD_IP)]:8080
            - --metrics=[$(POD_IP)]:8080 # scrape /metrics on the port named health
            - --grace=20s
            - --strict-modes=false # some volumes are world-writable; remove this if yours aren't
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: VATNODE_DATA
              value: /var/lib/vatnode
          ports:
            - name: vats
              containerPort: 4711
            - name: gossip
              containerPort: 7946
            - name: gossip-udp
              containerPort: 7946
              protocol: UDP
            - name: health
              containerPort: 8080
          startupProbe: # a starting node may wait for the others
            httpGet:
              path: /livez
              port: health
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /livez
              port: health
            timeoutSeconds: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            periodSeconds: 5
            timeoutSeconds: 6
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          volumeMounts:
            - name: data
              mountPath: /var/lib/vatnode
            - name: gossip-key
              mountPath: /etc/vatnode
              readOnly: true
      volumes:
        - name: gossip-key
          secret:
            secretName: vatnode
            defaultMode: 0400 # a node refuses a key that other users can read
  volumeClaimTemplates: # for the node's identity key, control socket and local stores
    - metadata:
        name: data
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 100Mi
