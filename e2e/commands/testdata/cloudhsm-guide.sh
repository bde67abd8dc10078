# The commands of the AWS CloudHSM User Guide, "Getting started", from "Create a cluster" to "Activate the cluster". The guide's
# placeholders are variables here, and what it tells you to type is in here-documents. Only the two downloads of root certificates are
# replaced, and the installation of the tools.

state() { aws cloudhsmv2 describe-clusters --filters clusterIds=$CLUSTER_ID --query 'Clusters[].[State, Hsms[].State][]' --output text; }
await() { while state | grep IN_PROGRESS; do sleep 0.2; done; }

# Install the tools
mkdir -p /opt/cloudhsm/bin /opt/cloudhsm/etc
ln -s "$(command -v keyward)" /opt/cloudhsm/bin/cloudhsm-cli
ln -s "$(command -v keyward)" /opt/cloudhsm/bin/configure-cli

# Create a cluster
read -r ZONE SUBNET_1 SUBNET_2 _ < <(aws ec2 describe-subnets --query '[Subnets[0].AvailabilityZone, Subnets[].SubnetId][]' --output text)
CLUSTER_ID=$(aws cloudhsmv2 create-cluster --hsm-type hsm2m.medium --subnet-ids $SUBNET_1 $SUBNET_2 --mode FIPS \
  --query Cluster.ClusterId --output text)
await

# Create an HSM
aws cloudhsmv2 create-hsm --cluster-id $CLUSTER_ID --availability-zone $ZONE
await

# Verify the identity and authenticity of your cluster's HSM
aws cloudhsmv2 describe-clusters --filters clusterIds=$CLUSTER_ID \
                                   --output text \
                                   --query 'Clusters[].Certificates.ClusterCsr' \
                                   > ${CLUSTER_ID}_ClusterCsr.csr
aws cloudhsmv2 describe-clusters --filters clusterIds=$CLUSTER_ID \
                                   --output text \
                                   --query 'Clusters[].Certificates.HsmCertificate' \
                                   > ${CLUSTER_ID}_HsmCertificate.crt
aws cloudhsmv2 describe-clusters --filters clusterIds=$CLUSTER_ID \
                                   --output text \
                                   --query 'Clusters[].Certificates.AwsHardwareCertificate' \
                                   > ${CLUSTER_ID}_AwsHardwareCertificate.crt
aws cloudhsmv2 describe-clusters --filters clusterIds=$CLUSTER_ID \
                                   --output text \
                                   --query 'Clusters[].Certificates.ManufacturerHardwareCertificate' \
                                   > ${CLUSTER_ID}_ManufacturerHardwareCertificate.crt
cp "$KEYWARD_DATA"/hsm-roots/*.crt .
cat ${CLUSTER_ID}_AwsHardwareCertificate.crt \
      AWS_CloudHSM_Root-G1.crt \
      > ${CLUSTER_ID}_AWS_chain.crt
openssl verify -CAfile ${CLUSTER_ID}_AWS_chain.crt ${CLUSTER_ID}_HsmCertificate.crt
cat ${CLUSTER_ID}_ManufacturerHardwareCertificate.crt \
      liquid_security_certificate.crt \
      > ${CLUSTER_ID}_manufacturer_chain.crt
openssl verify -CAfile ${CLUSTER_ID}_manufacturer_chain.crt ${CLUSTER_ID}_HsmCertificate.crt
openssl x509 -in ${CLUSTER_ID}_HsmCertificate.crt -pubkey -noout > ${CLUSTER_ID}_HsmCertificate.pub
openssl req -in ${CLUSTER_ID}_ClusterCsr.csr -pubkey -noout > ${CLUSTER_ID}_ClusterCsr.pub
diff ${CLUSTER_ID}_HsmCertificate.pub ${CLUSTER_ID}_ClusterCsr.pub

# Initialize the cluster
openssl genrsa -aes256 -out customerCA.key 2048 <<TYPED
pass phrase
pass phrase
TYPED
openssl req -new -x509 -days 3652 -key customerCA.key -out customerCA.crt <<TYPED
pass phrase
US
Virginia
Herndon
Example

Example CA

TYPED
openssl x509 -req -days 3652 -in ${CLUSTER_ID}_ClusterCsr.csr \
                              -CA customerCA.crt \
                              -CAkey customerCA.key \
                              -CAcreateserial \
                              -out ${CLUSTER_ID}_CustomerHsmCertificate.crt <<TYPED
pass phrase
TYPED
aws cloudhsmv2 initialize-cluster --cluster-id $CLUSTER_ID \
                                    --signed-cert file://${CLUSTER_ID}_CustomerHsmCertificate.crt \
                                    --trust-anchor file://customerCA.crt
await

# Bootstrap the client, before the CA certificate is in its place
HSM_IP=$(aws cloudhsmv2 describe-clusters --filters clusterIds=$CLUSTER_ID --query 'Clusters[].Hsms[].EniIp' --output text)
/opt/cloudhsm/bin/configure-cli -a $HSM_IP
cp customerCA.crt /opt/cloudhsm/etc/customerCA.crt

# Activate the cluster
/opt/cloudhsm/bin/cloudhsm-cli interactive <<TYPED
aws-cloudhsm > user list
aws-cloudhsm > cluster activate
NewPassword
NewPassword
aws-cloudhsm > user list
aws-cloudhsm > quit
TYPED
while state | grep INITIALIZED; do sleep 0.2; done
state

# Create a crypto user. With one HSM, keys need no second copy.
/opt/cloudhsm/bin/configure-cli --disable-key-availability-check
/opt/cloudhsm/bin/cloudhsm-cli interactive <<TYPED
login --username admin --role admin
NewPassword
user create --username example_user --role crypto-user
UserPassword
UserPassword
quit
TYPED
export CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=example_user:UserPassword
cli=/opt/cloudhsm/bin/cloudhsm-cli
member() { sed -n "s/.*\"$1\": \"\([^\"]*\)\".*/\1/p"; }

# Sign with an RSA key
$cli key generate-asymmetric-pair rsa --public-exponent 65537 --modulus-size-bits 2048 \
    --public-label rsa-public-example --private-label rsa-private-example --private-attributes sign=true
echo "Hello World" >message
$cli crypto sign rsa-pkcs --key-filter attr.label=rsa-private-example --hash-function sha256 --data-path message |
    member signature | base64 --decode >signature
$cli key generate-file --encoding pem --path public.pem --filter attr.label=rsa-public-example
openssl dgst -sha256 -verify public.pem -signature signature message

# Move an EC key to AWS KMS
$cli key generate-asymmetric-pair ec --curve secp256k1 --public-label ec-public --private-label ec-private --private-attributes sign=true
KEY=$(aws kms create-key --origin EXTERNAL --key-spec ECC_SECG_P256K1 --key-usage SIGN_VERIFY --query KeyMetadata.KeyId --output text)
aws kms get-parameters-for-import --key-id $KEY --wrapping-algorithm RSA_AES_KEY_WRAP_SHA_256 --wrapping-key-spec RSA_2048 >parameters.json
member ImportToken <parameters.json | base64 --decode >token
member PublicKey <parameters.json | base64 --decode | openssl pkey -pubin -inform DER -out wrapping.pem
$cli key import pem --path wrapping.pem --label kms-wrapping --key-type-class rsa-public --attributes wrap=true
$cli key wrap rsa-aes --payload-filter attr.label=ec-private --wrapping-filter attr.label=kms-wrapping \
    --hash-function sha256 --mgf mgf1-sha256 --path wrapped
aws kms import-key-material --key-id $KEY --encrypted-key-material fileb://wrapped --import-token fileb://token \
    --expiration-model KEY_MATERIAL_DOES_NOT_EXPIRE
$cli key generate-file --encoding pem --path ec.pem --filter attr.label=ec-public
aws kms sign --key-id $KEY --message fileb://message --signing-algorithm ECDSA_SHA_256 --query Signature --output text | base64 --decode >kms-signature
openssl dgst -sha256 -verify ec.pem -signature kms-signature message
