x-etcd: &etcd
  image: quay.io/coreos/etcd:v3.5.21
  command: >
    sh -c 'exec etcd --name $$(hostname) --data-dir /etcd-data
    --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://$$(hostname):2379
    --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://$$(hostname):2380
    --initial-cluster etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380'
services:
  etcd1: *etcd
  etcd2: *etcd
  etcd3: *etcd
