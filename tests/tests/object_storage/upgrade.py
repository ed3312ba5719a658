"""Stores data on a gateway of Ceph 16, and checks it during an upgrade. The arguments name the steps to run."""

import random
import sys

import boto3
import botocore.config

# Without a guard, Ceph 16 rejects the default checksums.
s3 = boto3.client("s3", config=botocore.config.Config(request_checksum_calculation="when_required"))
PART = random.Random(1).randbytes(5 << 20)


def read(**subject):
    return s3.get_object(**subject)["Body"].read()


def begin(bucket, key, attempts):
    upload = {"Bucket": bucket, "Key": key, "UploadId": s3.create_multipart_upload(Bucket=bucket, Key=key)["UploadId"]}
    for _ in range(attempts):
        s3.upload_part(**upload, PartNumber=1, Body=PART)
    return upload


def complete(upload):
    parts = [{"PartNumber": 1, "ETag": s3.list_parts(**upload)["Parts"][0]["ETag"]}]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def store(bucket):
    s3.create_bucket(Bucket=bucket)
    if bucket == "versioned":
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for text in ["old", "new"]:
        s3.put_object(Bucket=bucket, Key="note", Body=text)
    complete(begin(bucket, "resent", attempts=3))
    begin(bucket, "unfinished", attempts=1)


def verify(bucket):
    versions = s3.list_object_versions(Bucket=bucket)["Versions"]
    found = [read(Bucket=bucket, Key=version["Key"], VersionId=version["VersionId"]) for version in versions]
    assert found == ([b"new", b"old", PART] if bucket == "versioned" else [b"new", PART])
    assert [upload["Key"] for upload in s3.list_multipart_uploads(Bucket=bucket)["Uploads"]] == ["unfinished"]


def finish(bucket):
    [upload] = s3.list_multipart_uploads(Bucket=bucket)["Uploads"]
    complete({"Bucket": bucket, "Key": "unfinished", "UploadId": upload["UploadId"]})
    assert read(Bucket=bucket, Key="unfinished") == PART
    for version in s3.list_object_versions(Bucket=bucket)["Versions"]:
        s3.delete_object(Bucket=bucket, Key=version["Key"], VersionId=version["VersionId"])


for step in sys.argv[1:]:
    for bucket in ["plain", "versioned"]:
        {"store": store, "verify": verify, "finish": finish}[step](bucket)
