# The keys are the flags of semserver(1). To apply a change: systemctl restart semserver
# Files with secrets must be readable by the user semserver: install -o semserver -m 600 FILE /etc/semserver/

data-dir: /var/lib/semserver

# The backup timer and the runbooks connect here, so they depend neither on listen nor on TLS.
unix: /run/semserver/semserver.sock

# To serve other machines:
#listen: 0.0.0.0:7360
#password-file: /etc/semserver/password
#metrics-password-file: /etc/semserver/metrics-password

# To form a cluster, set these before the first start:
#peer-listen: 10.0.0.1:7361
#join: 10.0.0.1:7361,10.0.0.2:7361,10.0.0.3:7361
#bootstrap-expect: 3
#cluster-secret-file: /etc/semserver/cluster-secret

# To use your Redis instead, remove data-dir and set:
#redis: redis://127.0.0.1:6379
