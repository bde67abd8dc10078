# Replaces the example cluster, for programs, by one in the mode NON_FIPS with one HSM. Its administrator has the same password.
await() { until aws cloudhsmv2 describe-clusters --filters clusterIds=$CLUSTER --query "Clusters[0].$1" --output text | grep -qx "$2"; do sleep 0.1; done; }
keyward cloudhsm-cli configure-cli remove-cluster --cluster-id "$(aws cloudhsmv2 describe-clusters --query 'Clusters[0].ClusterId' --output text)"
read -r SUBNET ZONE < <(aws ec2 describe-subnets --query 'Subnets[0].[SubnetId,AvailabilityZone]' --output text)
CLUSTER=$(aws cloudhsmv2 create-cluster --hsm-type hsm2m.medium --mode NON_FIPS --subnet-ids $SUBNET --query Cluster.ClusterId --output text)
await State UNINITIALIZED
aws cloudhsmv2 create-hsm --cluster-id $CLUSTER --availability-zone $ZONE
await 'Hsms[0].State' ACTIVE
openssl req -x509 -newkey rsa:2048 -nodes -keyout customerCA.key -out customerCA.crt -subj /CN=CA
aws cloudhsmv2 describe-clusters --filters clusterIds=$CLUSTER --query 'Clusters[0].Certificates.ClusterCsr' --output text |
  openssl x509 -req -CA customerCA.crt -CAkey customerCA.key -CAcreateserial -out cluster.crt
aws cloudhsmv2 initialize-cluster --cluster-id $CLUSTER --signed-cert file://cluster.crt --trust-anchor file://customerCA.crt
await State INITIALIZED
keyward cloudhsm-cli configure --cluster-id $CLUSTER --hsm-ca-cert customerCA.crt --disable-key-availability-check
keyward cloudhsm-cli cluster activate --password "$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")"
