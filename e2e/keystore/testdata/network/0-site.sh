# Create a VPC with a subnet of eleven free addresses in each of three zones. This machine does not have
# these addresses, so the HSMs listen on 127.0.0.1.
VPC=$(aws ec2 create-vpc --cidr-block 10.5.0.0/24 --tag-specifications 'ResourceType=vpc,Tags=[{Key=Name,Value=hsm}]' \
  --query Vpc.VpcId --output text)
subnet() {
  aws ec2 create-subnet --vpc-id $VPC --cidr-block $1 --availability-zone $2 --query Subnet.SubnetId --output text
}
SUBNET_A=$(subnet 10.5.0.0/28 us-east-1a)
SUBNET_B=$(subnet 10.5.0.16/28 us-east-1b)
SUBNET_C=$(subnet 10.5.0.32/28 us-east-1c)
free_addresses() {
  aws ec2 describe-subnets --subnet-ids $1 --query 'Subnets[0].AvailableIpAddressCount' --output text
}
test "$(free_addresses $SUBNET_A)" = 11

# VPCs can have the same addresses.
aws ec2 create-vpc --cidr-block 10.5.0.0/16 >/dev/null
