apiVersion: v2
name: keyward
description: A self-hosted key management service that is compatible with AWS KMS
type: application
version: 0.12.0
appVersion: 0.12.0
kubeVersion: ">=1.26.0-0"
keywords: [kms, cloudhsm, encryption]
