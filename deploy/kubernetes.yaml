# One address for the API servers of a Kubernetes cluster, which moves when its machine fails.
# A static pod on each control plane machine, so it needs no API server itself.
#
# On the first machine (the image is that of deploy/Dockerfile), with your own addresses:
#
#	mkdir -p /etc/pen && install -d -o 65532 -g 65532 -m 0700 /var/lib/pen
#	docker run --rm --network host --user 0 -v /etc/pen:/etc/pen --entrypoint /pen pen --init \
#	    --peers 10.0.0.11,10.0.0.12,10.0.0.13 --vip 10.0.0.10/24 --health 'https /readyz' \
#	    8443 10.0.0.11:6443 10.0.0.12:6443 10.0.0.13:6443
#
# The kubelet does not see Docker's images. Bring this one into its runtime on each machine (for
# CRI-O use `podman load` in place of ctr), or push it to a registry and name that in `image`:
#
#	docker tag pen localhost/pen
#	docker save localhost/pen | ssh MACHINE ctr --namespace k8s.io images import -
#
# Copy both files in /etc/pen to the other machines with their owners (tar, or scp and chown),
# make /var/lib/pen there, and put this file into /etc/kubernetes/manifests on all of them. Then
# kubeadm gets --control-plane-endpoint 10.0.0.10:8443. Port 6443 itself is taken on every
# address by the API servers.
apiVersion: v1
kind: Pod
metadata:
  name: pen
  namespace: kube-system
  labels:
    app: pen
spec:
  hostNetwork: true # the address is for this machine's interface
  priorityClassName: system-node-critical
  terminationGracePeriodSeconds: 40 # longer than drain_timeout, and than a handover
  containers:
    - name: pen
      image: localhost/pen
      imagePullPolicy: IfNotPresent
      # Without requests the pod has the least CPU weight, beside etcd and the API server.
      resources:
        requests: {cpu: 100m, memory: 256Mi}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # Kubernetes gives capabilities to root alone. Those of the program's file count only
        # where this is true, and are no more than the list below.
        allowPrivilegeEscalation: true
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
          add: [NET_ADMIN, NET_RAW, NET_BIND_SERVICE]
      volumeMounts:
        - {name: settings, mountPath: /etc/pen, readOnly: true}
        - {name: state, mountPath: /var/lib/pen}
        - {name: control, mountPath: /run/pen}
  volumes:
    - name: settings
      hostPath: {path: /etc/pen, type: Directory}
    - name: state
      hostPath: {path: /var/lib/pen, type: Directory}
    # The control socket: crictl exec ... /penctl /run/pen/ctl cluster
    - name: control
      emptyDir: {medium: Memory}
