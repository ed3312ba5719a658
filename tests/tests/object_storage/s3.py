"""Evaluates a Python expression with the boto3 client `s3`, and prints its value or the code of S3's error."""

import http.client
import io
import os
import ssl
import sys
import urllib.parse

import boto3
import botocore.config
import botocore.exceptions

config = botocore.config.Config(signature_version="s3v4", retries={"max_attempts": 0})
s3 = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL_S3"], config=config)


def put(bucket, key, size=5, **options):
    s3.upload_fileobj(io.BytesIO(b"x" * size), bucket, key, ExtraArgs=options)
    return "stored"


def size(bucket, key):
    return len(s3.get_object(Bucket=bucket, Key=key)["Body"].read())


def buckets():
    return ",".join(bucket["Name"] for bucket in s3.list_buckets()["Buckets"])


def announce(bucket, length):
    """Sends only the headers of an upload, and returns the response."""
    url = urllib.parse.urlsplit(s3.generate_presigned_url("put_object", {"Bucket": bucket, "Key": "large"}))
    context = ssl.create_default_context(cafile=os.environ["AWS_CA_BUNDLE"])
    connection = http.client.HTTPSConnection(url.netloc, context=context, timeout=60)
    connection.request("PUT", f"{url.path}?{url.query}", headers={"Content-Length": str(length)})
    return connection.getresponse().read()


def allow_tenant_names():
    """Lets the client send RGW's names of other accounts' buckets, `TENANT:BUCKET`."""
    s3.meta.events.unregister("before-parameter-build.s3", botocore.handlers.validate_bucket_name)


for expression in sys.argv[1:]:
    try:
        print(eval(expression))
    except botocore.exceptions.ClientError as error:
        print(error.response["Error"]["Code"])
