# The resources with which Terraform manages keys and clusters. TestTerraform applies them.

terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws" }
  }
}

variable "cluster" {} # has no key store yet
variable "anchor" {}  # its customer CA
variable "backup" {}

# AWS_ENDPOINT_URL names the installation. Endpoints in this block would cost several seconds of processor time in each run.
provider "aws" {
  region                  = "us-east-1"
  skip_metadata_api_check = true
}

data "aws_caller_identity" "me" {}

data "aws_vpc" "default" {
  default = true
}

data "aws_subnets" "default" {
  filter {
    name   = "vpc-id"
    values = [data.aws_vpc.default.id]
  }
}

resource "aws_cloudhsm_v2_cluster" "restored" {
  hsm_type                 = "hsm2m.medium"
  mode                     = "FIPS"
  subnet_ids               = data.aws_subnets.default.ids
  source_backup_identifier = var.backup
  tags                     = { team = "shop" }
}

resource "aws_cloudhsm_v2_hsm" "third" {
  cluster_id        = var.cluster
  availability_zone = "us-east-1c"
}

resource "aws_kms_custom_key_store" "store" {
  cloud_hsm_cluster_id     = var.cluster
  custom_key_store_name    = "terraform"
  key_store_password       = "kmsPswd1"
  trust_anchor_certificate = file(var.anchor)
  depends_on               = [aws_cloudhsm_v2_hsm.third] # the cluster must be ACTIVE
}

resource "aws_kms_key" "app" {
  description             = "encrypts the app's data"
  enable_key_rotation     = true
  rotation_period_in_days = 180
  deletion_window_in_days = 7
  tags                    = { team = "shop", empty = "" }
}

resource "aws_kms_key_policy" "app" {
  key_id = aws_kms_key.app.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = { AWS = "arn:aws:iam::${data.aws_caller_identity.me.account_id}:root" }
      Action    = "kms:*"
      Resource  = "*"
    }]
  })
}

resource "aws_kms_alias" "app" {
  name          = "alias/terraform/app"
  target_key_id = aws_kms_key.app.id
}

resource "aws_iam_role" "app" {
  name = "app"
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = { Service = "ec2.amazonaws.com" }, Action = "sts:AssumeRole" }]
  })
}

resource "aws_kms_grant" "app" {
  key_id            = aws_kms_key.app.arn
  name              = "app"
  grantee_principal = aws_iam_role.app.arn
  operations        = ["Encrypt", "Decrypt", "GenerateDataKey"]
  constraints {
    encryption_context_equals = { app = "shop" }
  }
}

resource "aws_kms_external_key" "app" {
  key_material_base64     = base64encode("0123456789abcdef0123456789abcdef")
  enabled                 = true
  deletion_window_in_days = 7
}

resource "aws_kms_ciphertext" "app" {
  key_id    = aws_kms_key.app.key_id
  plaintext = "hunter2"
  context   = { app = "shop" }
}
