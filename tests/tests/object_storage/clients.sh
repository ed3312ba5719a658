# Uses S3 with stock clients at their defaults. It runs in a mount namespace of its own, and in an empty home directory.
#
#   bash clients.sh ADDRESS PLUGINS   the gateway's address, and the directory of Terraform's providers
set -euxo pipefail

echo "$1 s3.example.eu" {app,site,state,backups,mirror}.s3.example.eu >hosts
mount --bind hosts /etc/hosts
# No other name may be looked up.
sed 's/^hosts:.*/hosts: files/' /etc/nsswitch.conf >nsswitch.conf
mount --bind nsswitch.conf /etc/nsswitch.conf
mkdir -p files/folder
head -c 20M /dev/urandom >files/large
echo small >'files/folder/a b+é'
: >files/empty

aws() { AWS_CA_BUNDLE=$SSL_CERT_FILE command aws "$@"; }
aws s3 mb s3://state
aws s3 sync files s3://state/first
aws s3 mv --recursive s3://state/first s3://state/second
aws s3 sync s3://state/second from-aws
diff -r files from-aws
curl --fail --silent --cacert "$SSL_CERT_FILE" "$(aws s3 presign s3://state/second/large)" | cmp - files/large
aws s3api put-bucket-versioning --bucket state --versioning-configuration Status=Enabled

remote=":s3,env_auth,endpoint='$AWS_ENDPOINT_URL':"
rclone sync files "${remote}mirror"
rclone check --download files "${remote}mirror"
rclone purge "${remote}mirror"

export RESTIC_REPOSITORY=s3:$AWS_ENDPOINT_URL/backups RESTIC_PASSWORD=password
restic init
restic backup files
restic backup files/folder
restic forget --group-by '' --keep-last 1 --prune
restic check --read-data
restic restore latest --target from-restic
diff -r files/folder from-restic/files/folder

# A key of one bucket is enough, although these clients also try to create it.
(
    export AWS_ACCESS_KEY_ID=$LIMITED_KEY_ID AWS_SECRET_ACCESS_KEY=$LIMITED_SECRET RESTIC_REPOSITORY=s3:$AWS_ENDPOINT_URL/app/restic
    rclone copy files "${remote}app/rclone"
    rclone copyto files/large "${remote}app/large"
    aws s3 sync s3://app/rclone s3://app/aws
    rclone check --download files "${remote}app/aws"
    restic init
    restic backup files
    restic check --read-data
)

cat >main.tf <<'END'
terraform {
  backend "s3" {
    bucket       = "state"
    key          = "terraform.tfstate"
    use_lockfile = true
  }
}

variable "team" { default = "web" }

resource "aws_s3_bucket" "site" {
  bucket        = "site"
  force_destroy = true
  tags          = { team = var.team }
}

resource "aws_s3_bucket_versioning" "site" {
  bucket = aws_s3_bucket.site.id
  versioning_configuration { status = "Enabled" }
}

resource "aws_s3_bucket_lifecycle_configuration" "site" {
  bucket = aws_s3_bucket.site.id
  rule {
    id     = "logs"
    status = "Enabled"
    filter { prefix = "logs/" }
    expiration { days = 30 }
  }
  rule {
    id     = "abandoned"
    status = "Enabled"
    filter {}
    abort_incomplete_multipart_upload { days_after_initiation = 1 }
  }
}

resource "aws_s3_bucket_cors_configuration" "site" {
  bucket = aws_s3_bucket.site.id
  cors_rule {
    allowed_methods = ["GET"]
    allowed_origins = ["https://shop.example"]
  }
}

resource "aws_s3_bucket_policy" "site" {
  bucket = aws_s3_bucket.site.id
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = "*", Action = "s3:GetObject", Resource = "${aws_s3_bucket.site.arn}/*" }]
  })
}

resource "aws_s3_object" "page" {
  bucket  = aws_s3_bucket.site.id
  key     = "index.html"
  content = var.team
  tags    = { team = var.team }
}
END
# Terraform has no default region.
export AWS_REGION=us-east-1 CHECKPOINT_DISABLE=1 TF_CLI_ARGS=-no-color
terraform init -plugin-dir "$2"
terraform apply -auto-approve
terraform plan -detailed-exitcode
terraform apply -auto-approve -var team=shop
[[ $(aws s3 cp s3://site/index.html -) == shop ]]
[[ $(aws s3api get-bucket-tagging --bucket site --query 'TagSet[0].Value' --output text) == shop ]]
terraform destroy -auto-approve
[[ $(aws s3api list-buckets --query 'Buckets[].Name' --output text) == $'app\tbackups\tstate' ]]
