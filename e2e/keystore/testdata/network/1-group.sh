# The key store's interfaces protect their subnets and security group from deletion. Without the rule of the cluster's security
# group, the key store stays CONNECTED but cannot encrypt.
refused DependencyViolation aws ec2 delete-subnet --subnet-id $SUBNET_A
refused DependencyViolation aws ec2 delete-security-group --group-id $GROUP
test "$(free_addresses $SUBNET_A)" = 9 # an HSM and the key store
test "$(free_addresses $SUBNET_C)" = 10
interfaces() {
  aws ec2 describe-network-interfaces --filters "Name=description,Values=KMS managed ENI for cluster $CLUSTER" \
    --query 'NetworkInterfaces[].[SubnetId,length(Groups),RequesterManaged]' --output text | sort
}
diff <(interfaces) <(printf "%s\t2\tTrue\n" $SUBNET_A $SUBNET_B $SUBNET_C | sort)
ENI=$(aws ec2 describe-network-interfaces --filters Name=requester-managed,Values=true \
  --query 'NetworkInterfaces[0].NetworkInterfaceId' --output text)
refused OperationNotPermitted aws ec2 delete-network-interface --network-interface-id $ENI

aws ec2 revoke-security-group-ingress $rule >/dev/null
refused "KMS cannot communicate with your CloudHSM cluster." encrypt
test "$(store_state)" = CONNECTED
aws ec2 authorize-security-group-ingress $rule >/dev/null
eventually encrypt
