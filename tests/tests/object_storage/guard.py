"""Tests the S3 guard with a current boto3 at its defaults.

The environment has the settings of an account. OTHER_GUARD is the URL of a second guard of the same gateway, and
GUARD_KEY the key of the guards' own user. accounts.sh prints the other variables.
The arguments name the classes to run.
"""

import base64
import concurrent.futures
import datetime
import hashlib
import hmac
import http.client
import io
import json
import os
import random
import socket
import ssl
import time
import unittest
import urllib.parse
import uuid
import zlib

import boto3
import botocore.auth
import botocore.awsrequest
import botocore.config
import botocore.exceptions
import urllib3

ENDPOINT = os.environ["AWS_ENDPOINT_URL_S3"]
CREDENTIALS = boto3.Session().get_credentials()
TLS = ssl.create_default_context(cafile=os.environ["AWS_CA_BUNDLE"])
# The guard reads the first whole, and streams the second.
SMALL, LARGE = b"small", random.Random(1).randbytes(300_000)
PART = bytes(5 << 20)
WRONG_TAG = '"0123456789abcdef0123456789abcdef"'


def resolve(host, *arguments, system=socket.getaddrinfo, **options):
    """Stands in for the wildcard record of the gateway's name."""
    own = urllib.parse.urlsplit(ENDPOINT).hostname
    return system(own if host.endswith("s3.example.eu") else host, *arguments, **options)


socket.getaddrinfo = resolve


def client(endpoint=ENDPOINT, key=None, **options):
    """Returns a client with the account's main key, or with that in the variable `key`."""
    config = botocore.config.Config(retries={"total_max_attempts": 1}, **options)
    access_key, secret = os.environ[key].split(":") if key else (None, None)
    return boto3.client(
        "s3", endpoint_url=endpoint, config=config, aws_access_key_id=access_key, aws_secret_access_key=secret
    )


s3, other_guard = client(), client(os.environ["OTHER_GUARD"])
v2, v4 = client(signature_version="s3"), client(signature_version="s3v4")
web = urllib3.PoolManager(ssl_context=TLS, retries=False)


def outcome(call, **arguments):
    try:
        call(**arguments)
    except botocore.exceptions.ClientError as error:
        return error.response["Error"]["Code"]
    return "ok"


def await_outcome(expected, call):
    deadline = time.monotonic() + 30
    while (found := outcome(call)) != expected:
        assert time.monotonic() < deadline, found
        time.sleep(0.1)


def code(response):
    return "ok" if response.status < 300 else response.data.decode().split("<Code>")[1].split("<")[0]


def crc32(data):
    return base64.b64encode(zlib.crc32(data).to_bytes(4, "big")).decode()


class FixedPayload(botocore.auth.S3SigV4Auth):
    """Signs a request with the x-amz-content-sha256 that the test has chosen."""

    def payload(self, request):
        return request.context["hash"]


def sign(method, path, headers=None, payload_hash="UNSIGNED-PAYLOAD"):
    request = botocore.awsrequest.AWSRequest(
        method, ENDPOINT + path, {name: str(value) for name, value in (headers or {}).items()}
    )
    request.context["hash"] = payload_hash
    FixedPayload(CREDENTIALS, "s3", "eu-1").add_auth(request)
    return dict(request.headers)


def send(method, path, body=None, headers=None):
    return code(web.request(method, ENDPOINT + path, body=body, headers=sign(method, path, headers)))


def begin_upload(path, headers, start):
    connection = http.client.HTTPSConnection(urllib.parse.urlsplit(ENDPOINT).netloc, context=TLS, timeout=60)
    connection.request("PUT", path, headers=sign("PUT", path, headers))
    connection.send(start)
    return connection


class InBucket(unittest.TestCase):
    def setUp(self):
        self.bucket = uuid.uuid4().hex
        self.a = {"Bucket": self.bucket, "Key": "a"}
        s3.create_bucket(Bucket=self.bucket)

    def read(self, key="a"):
        try:
            return s3.get_object(Bucket=self.bucket, Key=key)["Body"].read()
        except s3.exceptions.NoSuchKey:
            return None

    def upload_parts(self, *parts, **options):
        upload = {**self.a, "UploadId": s3.create_multipart_upload(**self.a, **options)["UploadId"]}
        listed = []
        for number, part in enumerate(parts, 1):
            stored = s3.upload_part(**upload, PartNumber=number, Body=part)
            listed.append({"PartNumber": number, "ETag": stored["ETag"], "ChecksumCRC32": stored["ChecksumCRC32"]})
        return {**upload, "MultipartUpload": {"Parts": listed}}


class Transfers(InBucket):
    def test_objects_keep_their_names_content_and_properties(self):
        for key, body in [("empty", b""), ("é t+é/%41?#&=", SMALL), ("a//b/../c/", LARGE), ("/parts", PART + PART)]:
            properties = {"ContentEncoding": "gzip", "ContentType": "text/x", "Metadata": {"a-b": "c  d"}}
            s3.upload_fileobj(io.BytesIO(body), self.bucket, key, properties)
            s3.copy({"Bucket": self.bucket, "Key": key}, self.bucket, "copy")
            self.assertEqual([self.read(key), self.read("copy")], [body, body])
            stored = s3.head_object(Bucket=self.bucket, Key=key)
            self.assertEqual({name: stored[name] for name in properties}, properties)
            self.assertEqual(s3.list_objects_v2(Bucket=self.bucket, Prefix=key)["Contents"][0]["Key"], key)
        # Version 2 of the AWS CLI sends this header with every copy.
        copy = {"x-amz-copy-source": f"{self.bucket}/empty", "x-amz-object-annotation-directive": "EXCLUDE"}
        self.assertEqual([send("PUT", f"/{self.bucket}/a", headers=copy), self.read()], ["ok", b""])
        s3.put_object(**self.a, Body=b"0123456789")
        self.assertNotIn("ContentEncoding", s3.head_object(**self.a))
        self.assertEqual(s3.get_object(**self.a, Range="bytes=2-4")["Body"].read(), b"234")

    def test_part_is_copied_from_the_named_version_of_the_named_key(self):
        s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": "Enabled"})
        for key in ["pA", "p%41", "p?versionId=+ é"]:
            source = {"Bucket": self.bucket, "Key": key}
            source["VersionId"] = s3.put_object(**source, Body=key.encode())["VersionId"]
            s3.put_object(Bucket=self.bucket, Key=key, Body=b"later")
            upload = {**self.a, "UploadId": s3.create_multipart_upload(**self.a)["UploadId"]}
            tag = s3.upload_part_copy(**upload, PartNumber=1, CopySource=source)["CopyPartResult"]["ETag"]
            s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": tag}]})
            self.assertEqual(self.read(), key.encode())

    def test_reads_honour_their_conditions(self):
        tag = s3.put_object(**self.a, Body=SMALL)["ETag"]
        for headers, status in [
            ({"Range": "bytes=2-", "If-Range": tag}, 206),
            ({"Range": "bytes=2-", "If-Range": WRONG_TAG}, 200),
            ({"If-Match": "*"}, 200),
            ({"If-Match": f"{WRONG_TAG}, {tag}"}, 200),
            ({"If-Match": WRONG_TAG}, 412),
            ({"If-None-Match": f"W/{tag}"}, 304),
            ({"If-None-Match": f"{WRONG_TAG}, {WRONG_TAG}"}, 200),
        ]:
            url = v4.generate_presigned_url("get_object", self.a)
            self.assertEqual(web.request("GET", url, headers=headers).status, status, headers)
        missing = web.request("GET", v4.generate_presigned_url("get_object", {**self.a, "Key": "missing"}))
        self.assertNotIn(b"<Message></Message>", missing.data)

    def test_stalled_uploads_of_one_account_leave_room_for_others(self):
        stalled = [begin_upload(f"/{self.bucket}/a", {"Content-Length": 9}, b"x") for _ in range(270)]
        await_outcome("SlowDown", s3.list_buckets)
        self.assertEqual(code(web.request("GET", ENDPOINT)), "ok")
        for connection in stalled:
            connection.close()
        await_outcome("ok", s3.list_buckets)

    def test_underscore_in_metadata_is_kept_or_refused(self):
        result = outcome(s3.put_object, **self.a, Metadata={"a_b": "c"})
        self.assertIn(
            s3.head_object(**self.a)["Metadata"] if result == "ok" else result, [{"a_b": "c"}, "NotImplemented"]
        )

    def test_damaged_upload_stores_nothing(self):
        def damage(request, **_):
            request.body = request.body.read().replace(b"intact", b"broken")
            del request.headers["Transfer-Encoding"]
            request.headers["Content-Length"] = str(len(request.body))

        faulty = client()
        faulty.meta.events.register("before-send.s3.PutObject", damage)
        for algorithm in ["CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"]:
            for body in [b"intact", LARGE + b"intact"]:
                self.assertIn(f"Checksum{algorithm}", s3.put_object(**self.a, Body=body, ChecksumAlgorithm=algorithm))
                self.assertEqual(
                    outcome(faulty.put_object, **self.a, Body=body, ChecksumAlgorithm=algorithm), "BadDigest"
                )
                self.assertEqual(
                    outcome(s3.put_object, **self.a, Body=body[1:], ChecksumCRC32=crc32(body)), "BadDigest"
                )
                self.assertEqual(self.read(), body)
        path = f"/{self.bucket}/b"
        headers = sign("PUT", path, payload_hash=hashlib.sha256(SMALL).hexdigest())
        self.assertEqual(
            code(web.request("PUT", ENDPOINT + path, body=LARGE, headers=headers)), "XAmzContentSHA256Mismatch"
        )
        begin_upload(path, {"Content-Length": len(LARGE) + 1}, LARGE).close()
        self.assertIsNone(self.read("b"))

    def send_signed_chunks(self, chunks, change=lambda body: body):
        path, whole = f"/{self.bucket}/a", b"".join(chunks)
        headers = {"x-amz-decoded-content-length": len(whole), "x-amz-trailer": "x-amz-checksum-crc32"}
        headers = sign("PUT", path, headers, "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER")
        scope = [headers["X-Amz-Date"][:8], "eu-1", "s3", "aws4_request"]
        key, previous = b"AWS4" + os.environ["AWS_SECRET_ACCESS_KEY"].encode(), headers["Authorization"][-64:]
        for part in scope:
            key = hmac.digest(key, part.encode(), "sha256")

        def chain(kind, *data):
            hashes = [hashlib.sha256(one).hexdigest() for one in data]
            text = "\n".join([f"AWS4-HMAC-SHA256-{kind}", headers["X-Amz-Date"], "/".join(scope), previous, *hashes])
            return hmac.digest(key, text.encode(), "sha256").hex()

        body = b""
        for chunk in [*chunks, b""]:
            previous = chain("PAYLOAD", b"", chunk)
            body += f"{len(chunk):x};chunk-signature={previous}\r\n".encode() + (chunk and chunk + b"\r\n")
        trailer = f"x-amz-checksum-crc32:{crc32(whole)}".encode()
        body += trailer + b"\r\nx-amz-trailer-signature:" + chain("TRAILER", trailer + b"\n").encode() + b"\r\n\r\n"
        return code(web.request("PUT", ENDPOINT + path, body=change(body), headers=headers))

    def test_signed_chunks_are_verified(self):
        chunks = [LARGE, b"intact"]
        for change, expected in [
            (lambda body: body.replace(b"intact", b"broken"), "SignatureDoesNotMatch"),
            (
                lambda body: body.replace(b"x-amz-trailer-signature:", b"x-amz-trailer-signature:0"),
                "SignatureDoesNotMatch",
            ),
            (lambda body: body[: body.index(b"x-amz-checksum")], "MalformedTrailerError"),
            (lambda body: body[: body.index(b"intact") + 8], "IncompleteBody"),
        ]:
            self.assertEqual([self.send_signed_chunks(chunks, change), self.read()], [expected, None])
        self.assertEqual([self.send_signed_chunks(chunks), self.read()], ["ok", b"".join(chunks)])

    def test_checksum_and_size_of_a_multipart_object_are_verified(self):
        upload = self.upload_parts(PART, SMALL, ChecksumAlgorithm="CRC32", ChecksumType="FULL_OBJECT")
        complete = s3.complete_multipart_upload
        self.assertEqual(outcome(complete, **upload, ChecksumCRC32=crc32(SMALL + PART)), "BadDigest")
        self.assertEqual(outcome(complete, **upload, MpuObjectSize=len(PART)), "InvalidRequest")
        backwards = {"Parts": upload["MultipartUpload"]["Parts"][::-1]}
        self.assertEqual(outcome(complete, **{**upload, "MultipartUpload": backwards}), "InvalidPartOrder")
        self.assertIsNone(self.read())
        done = complete(**upload, ChecksumCRC32=crc32(PART + SMALL), MpuObjectSize=len(PART + SMALL))
        self.assertTrue(done["Location"].startswith(ENDPOINT))

    def test_encryption_encrypts_or_is_refused(self):
        key = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
        s3.put_object(Bucket=self.bucket, Key="plain", Body=SMALL)
        for call, arguments in [
            (s3.put_object, {"ServerSideEncryption": "AES256"}),
            (s3.create_multipart_upload, {"ServerSideEncryption": "aws:kms"}),
            (s3.copy_object, {"CopySource": f"{self.bucket}/plain", **key}),
        ]:
            self.assertEqual([outcome(call, **self.a, **arguments), self.read()], ["NotImplemented", None])
        plain = s3.create_multipart_upload(**self.a)["UploadId"]
        self.assertEqual(outcome(s3.upload_part, **self.a, UploadId=plain, PartNumber=1, **key), "InvalidRequest")
        s3.upload_fileobj(io.BytesIO(PART + PART), self.bucket, "a", key)
        self.assertNotEqual(outcome(s3.get_object, **self.a), "ok")
        self.assertEqual(s3.get_object(**self.a, **key)["Body"].read(), PART + PART)


class Signatures(InBucket):
    def test_presigned_url_allows_only_what_was_signed(self):
        s3.put_object(Bucket=self.bucket, Key="secret", Body=b"secret")
        for signer in [v2, v4]:
            url = signer.generate_presigned_url("put_object", self.a)
            self.assertEqual(code(web.request("PUT", url, body=LARGE)), "ok")
            for suffix, headers in [
                ("", {"x-amz-copy-source": f"{self.bucket}/secret"}),
                ("", {"x-amz-acl": "public-read"}),
                ("&x-amz-acl=public-read", {}),
                ("&retention", {}),
            ]:
                self.assertEqual(web.request("PUT", url + suffix, headers=headers).status, 403, (url, suffix, headers))
            self.assertEqual(web.request("DELETE", url).status, 403)
            self.assertEqual(web.request("PUT", url.replace("/a?", "/b?")).status, 403)
            download = {**self.a, "ResponseContentDisposition": 'attachment; filename="a b"'}
            response = web.request("GET", signer.generate_presigned_url("get_object", download))
            self.assertEqual(
                [response.data, response.headers["Content-Disposition"]], [LARGE, 'attachment; filename="a b"']
            )
            brief, deadline = signer.generate_presigned_url("get_object", self.a, 1), time.monotonic() + 30
            while code(web.request("GET", brief)) != "AccessDenied":
                self.assertLess(time.monotonic(), deadline, "the URL does not expire")
                time.sleep(0.2)
            self.assertEqual(signer.get_object(**self.a)["Body"].read(), LARGE)

    def test_unsigned_headers_wrong_keys_and_the_admin_api_are_refused(self):
        path = f"/{self.bucket}/a"
        headers = {**sign("PUT", path), "x-amz-meta-added": "1"}
        self.assertEqual(code(web.request("PUT", ENDPOINT + path, headers=headers)), "AccessDenied")
        for access_key, expected in [
            (os.environ["AWS_ACCESS_KEY_ID"], "SignatureDoesNotMatch"),
            ("NOBODY", "InvalidAccessKeyId"),
        ]:
            stranger = boto3.client("s3", aws_access_key_id=access_key, aws_secret_access_key="wrong")
            self.assertEqual(outcome(stranger.put_object, **self.a, IfNoneMatch="*"), expected)
        self.assertIsNone(self.read())
        for path in ["/_admin/user", "/%5Fadmin/user", "//_admin/user"]:
            self.assertEqual(code(web.request("GET", ENDPOINT + path)), "InvalidBucketName")

    def test_browser_uploads_by_form_and_after_a_preflight(self):
        for signer, body in [(v2, SMALL), (v4, LARGE)]:
            form = signer.generate_presigned_post(self.bucket, "a")
            response = web.request("POST", form["url"], fields={**form["fields"], "file": ("a", body)})
            self.assertEqual([code(response), self.read()], ["ok", body])
            for change, expected in [
                ({"key": "b"}, "AccessDenied"),
                ({"x-amz-server-side-encryption": "AES256"}, "NotImplemented"),
            ]:
                response = web.request("POST", form["url"], fields={**form["fields"], **change, "file": ("a", b"x")})
                self.assertEqual(code(response), expected)
        body, media_type = urllib3.encode_multipart_formdata({**form["fields"], "file": ("a", LARGE[::-1])})
        cut = web.request("POST", form["url"], body=body[:-100], headers={"Content-Type": media_type})
        self.assertEqual([code(cut), self.read()], ["IncompleteBody", LARGE])
        rule = {"AllowedOrigins": ["https://shop.example"], "AllowedMethods": ["PUT"]}
        s3.put_bucket_cors(Bucket=self.bucket, CORSConfiguration={"CORSRules": [rule]})
        question = {"Origin": "https://shop.example", "Access-Control-Request-Method": "PUT"}
        answer = web.request("OPTIONS", v4.generate_presigned_url("put_object", self.a), headers=question)
        self.assertEqual(answer.headers["Access-Control-Allow-Origin"], "https://shop.example")


class Addresses(InBucket):
    def test_bucket_can_be_in_the_host_name(self):
        endpoint = ENDPOINT.replace(urllib.parse.urlsplit(ENDPOINT).hostname, "s3.example.eu")
        for version in ["s3", "s3v4"]:
            virtual = client(endpoint, signature_version=version, s3={"addressing_style": "virtual"})
            # In the path style, these keys would name a bucket, an account and the admin API.
            for key in ["a", "~acme/w/assets/b/c", "_admin/user"]:
                subject = {"Bucket": self.bucket, "Key": key}
                url = virtual.generate_presigned_url("put_object", subject)
                self.assertIn(f"//{self.bucket}.s3.example.eu", url)
                self.assertEqual([code(web.request("PUT", url, body=SMALL)), self.read(key)], ["ok", SMALL])
                self.assertEqual(web.request("PUT", url.replace(self.bucket, "other")).status, 403)
                virtual.delete_object(**subject)
            form = virtual.generate_presigned_post(self.bucket, "a")
            response = web.request("POST", form["url"], fields={**form["fields"], "file": ("a", LARGE)})
            self.assertEqual([code(response), self.read()], ["ok", LARGE])
            self.assertEqual(virtual.list_objects_v2(Bucket=self.bucket)["KeyCount"], 1)
        self.assertTrue(virtual.complete_multipart_upload(**self.upload_parts(SMALL))["Location"].startswith(endpoint))

    def test_buckets_are_listed_in_pages(self):
        names = [f"{self.bucket}-{number}" for number in range(3)]
        for name in names:
            s3.create_bucket(Bucket=name)
        pages = s3.get_paginator("list_buckets").paginate(Prefix=f"{self.bucket}-", PaginationConfig={"PageSize": 2})
        self.assertEqual([[bucket["Name"] for bucket in page["Buckets"]] for page in pages], [names[:2], names[2:]])

    def test_bucket_is_created_with_its_tags_or_not_at_all(self):
        def create(name, tags):
            return outcome(s3.create_bucket, Bucket=name, CreateBucketConfiguration={"Tags": tags})

        name, tags = f"{self.bucket}-tagged", [{"Key": "a", "Value": " <é> & "}, {"Key": "b", "Value": ""}]
        self.assertNotEqual(create(name, [{"Key": "k" * 200, "Value": ""}]), "ok")
        self.assertEqual(outcome(s3.head_bucket, Bucket=name), "404")
        self.assertEqual([create(name, tags), create(name, tags[:1])], ["ok", "BucketAlreadyOwnedByYou"])
        self.assertEqual(s3.get_bucket_tagging(Bucket=name)["TagSet"], tags)

    def test_key_has_an_identity_but_no_tokens(self):
        sts = boto3.client("sts", endpoint_url=ENDPOINT)
        self.assertEqual(sts.get_caller_identity()["UserId"] + "$account", s3.list_buckets()["Owner"]["ID"])
        self.assertEqual(outcome(sts.get_session_token), "NotImplemented")
        key = {"aws_access_key_id": CREDENTIALS.access_key, "aws_secret_access_key": "wrong"}
        stranger = boto3.client("sts", endpoint_url=ENDPOINT, **key)
        self.assertEqual(outcome(stranger.get_caller_identity), "SignatureDoesNotMatch")


class PublicUrls(InBucket):
    def setUp(self):
        super().setUp()
        self.account = os.environ["PUBLIC_URL"]
        self.neighbour = client(key="OTHER_KEY")
        self.visitor = client(self.account, "OTHER_KEY")

    def allow(self, *actions):
        resources = [f"arn:aws:s3:::{self.bucket}{rest}" for rest in ["", "/*"]]
        statement = {"Effect": "Allow", "Principal": "*", "Action": actions, "Resource": resources}
        s3.put_bucket_policy(Bucket=self.bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))

    def test_only_public_objects_are_readable(self):
        url = f"{self.account}/{self.bucket}/a"
        s3.put_object(**self.a, Body=SMALL)
        self.assertEqual(
            [code(web.request("GET", url)), outcome(self.visitor.get_object, **self.a)], ["AccessDenied"] * 2
        )
        s3.put_object_acl(**self.a, ACL="public-read")
        self.assertEqual([web.request("GET", url).data, code(web.request("DELETE", url))], [SMALL, "AccessDenied"])
        for wrong, expected in [
            (f"{self.account}-2/{self.bucket}/a", "NoSuchBucket"),
            (f"{self.account}/", "InvalidURI"),
            (f"{self.account}/other:{self.bucket}/a", "InvalidURI"),
            (f"{ENDPOINT}/~a_b/c/d/e/f", "InvalidURI"),
        ]:
            self.assertEqual(code(web.request("GET", wrong)), expected, wrong)
        self.assertEqual(outcome(self.visitor.create_bucket, Bucket="intruder"), "AccessDenied")

    def test_another_account_copies_within_the_account_of_the_url(self):
        self.neighbour.create_bucket(Bucket=self.bucket)
        for owner, body in [(s3, SMALL), (self.neighbour, b"namesake")]:
            owner.put_object(Bucket=self.bucket, Key="b é", Body=body)
        self.allow("s3:GetObject", "s3:PutObject")
        self.visitor.copy_object(**self.a, CopySource={"Bucket": self.bucket, "Key": "b é"})
        self.assertEqual(self.read(), SMALL)

    def test_conditional_write_that_cannot_be_confirmed_is_refused(self):
        s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": "Enabled"})
        actions = ["s3:GetObject", "s3:PutObject", "s3:ListBucket", "s3:GetBucketVersioning"]
        for further, expected in [([], ["AccessDenied", None]), (["s3:ListBucketVersions"], ["ok", b""])]:
            self.allow(*actions, *further)
            self.assertEqual([outcome(self.visitor.put_object, **self.a, IfNoneMatch="*"), self.read()], expected)


class LimitedKeys(InBucket):
    def setUp(self):
        super().setUp()
        s3.put_object(**self.a, Body=SMALL)
        self.own = {"Bucket": "photos", "Key": self.bucket}

    def test_read_only_key_changes_nothing(self):
        reader = client(key="READER_KEY")
        self.assertEqual(web.request("GET", reader.generate_presigned_url("get_object", self.a)).data, SMALL)
        self.assertEqual(reader.list_objects_v2(Bucket=self.bucket)["KeyCount"], 1)
        for call, arguments in [
            (reader.put_object, self.a),
            (reader.delete_object, self.a),
            (reader.delete_objects, {"Bucket": self.bucket, "Delete": {"Objects": [{"Key": "a"}]}}),
            (reader.copy_object, {**self.own, "CopySource": self.a}),
            (reader.create_multipart_upload, self.a),
            (reader.put_object_acl, {**self.a, "ACL": "public-read"}),
            (reader.create_bucket, {"Bucket": "by-reader"}),
        ]:
            self.assertEqual(outcome(call, **arguments), "AccessDenied", call)
        self.assertEqual(code(web.request("PUT", reader.generate_presigned_url("put_object", self.a))), "AccessDenied")
        self.assertEqual(self.read(), SMALL)

    def test_key_of_one_bucket_reaches_no_other(self):
        app, public = client(key="PHOTOS_KEY"), client(os.environ["PUBLIC_URL"], "PHOTOS_KEY")
        self.assertEqual([bucket["Name"] for bucket in app.list_buckets()["Buckets"]], ["photos"])
        app.put_object(**self.own, IfNoneMatch="*")
        self.assertEqual(outcome(public.get_object, **self.own), "ok")
        app.copy_object(Bucket="photos", Key="copy", CopySource=self.own)
        part = {**self.own, "UploadId": app.create_multipart_upload(**self.own)["UploadId"], "PartNumber": 1}
        for call, arguments in [
            (app.get_object, self.a),
            (app.put_object, self.a),
            (app.list_objects_v2, {"Bucket": self.bucket}),
            (app.copy_object, {**self.own, "CopySource": self.a}),
            (app.upload_part_copy, {**part, "CopySource": self.a}),
            (public.get_object, self.a),
            (public.copy_object, {**self.own, "CopySource": self.a}),
        ]:
            self.assertEqual(outcome(call, **arguments), "AccessDenied", call)

    def test_writing_key_changes_no_bucket_and_no_lock(self):
        writer, bucket = client(key="WRITER_KEY"), {"Bucket": self.bucket}
        self.assertEqual(outcome(writer.create_bucket, **bucket), "BucketAlreadyOwnedByYou")
        rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
        s3.put_object_lock_configuration(
            Bucket="photos", ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule}
        )
        stored, until = writer.put_object(**self.own), datetime.datetime(2099, 1, 1, tzinfo=datetime.UTC)
        version = {**self.own, "VersionId": stored["VersionId"]}
        for call, arguments in [
            (writer.create_bucket, {"Bucket": "by-writer"}),
            (writer.put_bucket_acl, {**bucket, "ACL": "public-read"}),
            (writer.delete_bucket_policy, bucket),
            (writer.put_object, {**self.own, "ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": until}),
            (writer.put_object_retention, {**version, "Retention": {"Mode": "GOVERNANCE", "RetainUntilDate": until}}),
            (writer.delete_object, version),
            (writer.delete_object, {**version, "BypassGovernanceRetention": True}),
            (writer.put_object_legal_hold, {**version, "LegalHold": {"Status": "OFF"}}),
        ]:
            self.assertEqual(outcome(call, **arguments), "AccessDenied", call)
        writer.delete_objects(**bucket, Delete={"Objects": [{"Key": "a"}]})
        self.assertEqual([self.read(), outcome(writer.delete_bucket, **bucket)], [None, "AccessDenied"])

    def test_form_has_the_limits_of_its_key(self):
        def post(form, **changes):
            return code(web.request("POST", form["url"], fields={**form["fields"], **changes, "file": ("a", LARGE)}))

        for version, field in [("s3", "signature"), ("s3v4", "x-amz-signature")]:
            app, reader = (client(key=key, signature_version=version) for key in ["PHOTOS_KEY", "READER_KEY"])
            form = app.generate_presigned_post("photos", version, Conditions=[["starts-with", "$x-amz-meta-a", ""]])
            form["fields"]["x-amz-meta-a"] = "b"
            self.assertEqual(post(form), "ok")
            self.assertEqual(s3.get_object(Bucket="photos", Key=version)["Body"].read(), LARGE)
            self.assertEqual(post(form, key="other"), "AccessDenied")
            self.assertEqual(post(form, **{field: "wrong"}), "SignatureDoesNotMatch")
            self.assertEqual(post(form, **{"x-amz-meta-a": form["fields"][field]}), "MalformedPOSTRequest")
            for signer in [app, reader]:
                self.assertEqual(post(signer.generate_presigned_post(self.bucket, "a")), "AccessDenied")
        self.assertEqual(self.read(), SMALL)


class Calls(InBucket):
    def test_unknown_calls_spare_the_bucket_and_the_object(self):
        for setting in ["encryption", "ownershipControls", "metrics&id=a", "website", "invented", "uploadId=1"]:
            for method in ["GET", "PUT", "DELETE"]:
                self.assertEqual(send(method, f"/{self.bucket}?{setting}"), "NotImplemented", (method, setting))
        s3.put_object(**self.a, Body=SMALL)
        path = f"/{self.bucket}/a"
        for method, query, headers in [
            ("PUT", "?renameObject", {"x-amz-rename-source": f"{self.bucket}/b"}),
            ("PUT", "?encryption", {}),
            ("PUT", "", {"x-amz-write-offset-bytes": "5"}),
            ("PUT", "", {"x-amz-copy-source": ""}),
            ("PUT", "?partNumber=1", {}),
            ("DELETE", "?annotation&annotationName=n", {}),
            ("DELETE", "?uploadId=", {}),
            ("DELETE", "?versionId=", {}),
            ("DELETE", "?acl", {}),
            ("DELETE", "", {"If-Match": WRONG_TAG}),
            ("DELETE", "", {"x-amz-expected-bucket-owner": "1"}),
        ]:
            self.assertIn(
                send(method, path + query, headers=headers), ["NotImplemented", "InvalidArgument"], (query, headers)
            )
            self.assertEqual(self.read(), SMALL)
        conditional = {"Objects": [{"Key": "a", "ETag": WRONG_TAG}]}
        self.assertEqual(outcome(s3.delete_objects, Bucket=self.bucket, Delete=conditional), "NotImplemented")
        self.assertEqual([send("GET", path + "?v=2"), self.read()], ["ok", SMALL])
        s3.delete_objects(Bucket=self.bucket, Delete={"Objects": [{"Key": "a"}]})
        s3.delete_bucket(Bucket=self.bucket)
        s3.create_bucket(Bucket=self.bucket, CreateBucketConfiguration={})

    def test_lifecycle_rule_with_an_ignored_limit_is_refused(self):
        def put(**rule):
            rules = {"Rules": [{"ID": "r", "Status": "Enabled", "Filter": {"Prefix": "a"}, **rule}]}
            return outcome(s3.put_bucket_lifecycle_configuration, Bucket=self.bucket, LifecycleConfiguration=rules)

        self.assertEqual(put(Expiration={"Days": 1}, Filter={"ObjectSizeGreaterThan": 9}), "NotImplemented")
        self.assertEqual(
            put(NoncurrentVersionExpiration={"NoncurrentDays": 1, "NewerNoncurrentVersions": 3}), "NotImplemented"
        )
        for ambiguous in [{"Prefix": "logs/", "Filter": {}}, {"Filter": {"Prefix": "a", "And": {"Prefix": ""}}}]:
            self.assertEqual(put(Expiration={"Days": 1}, **ambiguous), "MalformedXML")
        tags = [{"Key": "k", "Value": "v"}, {"Key": "l", "Value": ""}]
        for valid in [{}, {"Prefix": ""}, {"Tag": tags[0]}, {"And": {"Prefix": "a", "Tags": tags}}]:
            self.assertEqual(put(Expiration={"Days": 1}, Filter=valid), "ok")
        self.assertEqual(put(Expiration={"Days": 1}, AbortIncompleteMultipartUpload={"DaysAfterInitiation": 1}), "ok")
        self.assertEqual(
            s3.get_bucket_lifecycle_configuration(Bucket=self.bucket)["Rules"][0]["Expiration"], {"Days": 1}
        )

    def test_concurrent_settings_are_all_kept_as_they_were_written(self):
        statement = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::*"}
        policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
        rules = [{"ID": name, "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}} for name in "ba"]
        tags, cors = [{"Key": "k", "Value": "v"}], [{"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}]
        settings = [
            ("policy", {"Policy": policy}, "Policy", policy),
            ("lifecycle_configuration", {"LifecycleConfiguration": {"Rules": rules}}, "Rules", rules),
            ("tagging", {"Tagging": {"TagSet": tags}}, "TagSet", tags),
            ("cors", {"CORSConfiguration": {"CORSRules": cors}}, "CORSRules", cors),
            ("versioning", {"VersioningConfiguration": {"Status": "Enabled"}}, "Status", "Enabled"),
        ]
        for bucket in [f"{self.bucket}-{number}" for number in range(3)]:
            s3.create_bucket(Bucket=bucket)
            with concurrent.futures.ThreadPoolExecutor(len(settings)) as pool:
                for guard, (name, arguments, _, _) in zip([s3, other_guard] * 3, settings, strict=False):
                    pool.submit(getattr(guard, f"put_bucket_{name}"), Bucket=bucket, **arguments)
            for name, _, field, expected in settings:
                self.assertEqual(getattr(s3, f"get_bucket_{name}")(Bucket=bucket)[field], expected)

    def test_object_is_locked_and_tagged_as_asked_or_not_stored(self):
        locked = {"Bucket": f"{self.bucket}-locked", "Key": "a"}
        s3.create_bucket(Bucket=locked["Bucket"], ObjectLockEnabledForBucket=True)
        until = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
        lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": until}
        source = {"CopySource": f"{self.bucket}/a"}
        s3.put_object(**self.a, Body=SMALL, Tagging="k=v")
        for call, arguments in [
            (s3.create_multipart_upload, lock),
            (s3.create_multipart_upload, {"Tagging": "k=v"}),
            (s3.copy_object, {**source, **lock}),
            (s3.copy_object, {**source, "IfNoneMatch": "*"}),
            (s3.copy_object, {**source, "TaggingDirective": "REPLACE"}),
            (s3.copy_object, {**source, "MetadataDirective": "REPLACE"}),
        ]:
            self.assertEqual(outcome(call, **locked, **arguments), "NotImplemented", arguments)
        again = outcome(s3.create_bucket, Bucket=self.bucket, ObjectLockEnabledForBucket=True)
        self.assertEqual(again, "BucketAlreadyOwnedByYou")
        version = s3.put_object(**locked, Body=SMALL, **lock)["VersionId"]
        self.assertEqual(outcome(s3.delete_object, **locked, VersionId=version), "AccessDenied")
        self.assertEqual(outcome(s3.delete_object, **locked, VersionId=version, BypassGovernanceRetention=True), "ok")

    def test_copy_needs_its_source_to_match(self):
        tag = s3.put_object(Bucket=self.bucket, Key="b c", Body=SMALL)["ETag"]
        copy = {**self.a, "CopySource": {"Bucket": self.bucket, "Key": "b c"}}
        part = {"UploadId": s3.create_multipart_upload(**self.a)["UploadId"], "PartNumber": 1}
        for call, arguments in [(s3.upload_part_copy, part), (s3.copy_object, {"MetadataDirective": "REPLACE"})]:
            self.assertEqual(outcome(call, **copy, **arguments, CopySourceIfMatch=WRONG_TAG), "PreconditionFailed")
            self.assertEqual(outcome(call, **copy, **arguments, CopySourceIfNoneMatch=tag), "PreconditionFailed")
            self.assertIsNone(self.read())
            self.assertEqual(outcome(call, **copy, **arguments, CopySourceIfMatch=tag), "ok")

    def test_policy_is_enforced_or_refused(self):
        def deny(condition):
            subject = {"Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{self.bucket}/*"}
            statements = [{"Effect": "Allow", **subject}, {"Effect": "Deny", **subject, "Condition": condition}]
            policy = json.dumps({"Version": "2012-10-17", "Statement": statements})
            result = outcome(s3.put_bucket_policy, Bucket=self.bucket, Policy=policy)
            # A client cannot choose the address that the policy sees.
            return (
                code(web.request("GET", url, headers={"X-Forwarded-For": "198.51.100.1"})) if result == "ok" else result
            )

        s3.put_object(**self.a, Body=SMALL)
        url = f"{ENDPOINT}/{s3.list_buckets()['Owner']['ID'].split('$')[0]}:{self.bucket}/a"
        for condition, expected in [
            ({"Bool": {"aws:SecureTransport": "false"}}, "ok"),
            ({"NotIpAddress": {"aws:SourceIp": ["127.0.0.0/8", "192.0.2.0/24"]}}, "ok"),
            ({"NotIpAddress": {"aws:SourceIp": "198.51.100.0/24"}}, "AccessDenied"),
            ({"StringNotLikeIfExists": {"aws:Referer": "https://shop.example/*"}}, "AccessDenied"),
            ({"StringNotLike": {"aws:Referer": "https://shop.example/*"}}, "NotImplemented"),
            ({"StringEquals": {"aws:SourceVpc": "vpc-1"}}, "NotImplemented"),
        ]:
            self.assertEqual(deny(condition), expected, condition)
        anyone = {"Principal": "*", "Resource": f"arn:aws:s3:::{self.bucket}/*"}
        for statement, expected in [
            ({"Effect": "Deny", "NotAction": "s3:GetObject"}, "NotImplemented"),
            ({"Effect": "Deny", "Action": ["s3:PutObjectAcl"]}, "NotImplemented"),
            ({"Effect": "Allow", "Action": "s3:PutObject"}, "ok"),
        ]:
            policy = json.dumps({"Version": "2012-10-17", "Statement": [{**anyone, **statement}]})
            self.assertEqual(outcome(s3.put_bucket_policy, Bucket=self.bucket, Policy=policy), expected)
        self.assertEqual(code(web.request("PUT", url, headers={"x-amz-acl": "public-read"})), "NotImplemented")
        self.assertEqual(code(web.request("PUT", url)), "ok")
        block = {"RestrictPublicBuckets": True}
        self.assertEqual(
            outcome(s3.put_public_access_block, Bucket=self.bucket, PublicAccessBlockConfiguration=block),
            "NotImplemented",
        )


class Conditions(InBucket):
    def race(self, bodies, **condition):
        def write(number):
            return outcome([s3, other_guard][number % 2].put_object, **self.a, Body=bodies[number], **condition)

        with concurrent.futures.ThreadPoolExecutor(len(bodies)) as pool:
            outcomes = list(pool.map(write, range(len(bodies))))
        self.assertEqual(outcomes.count("ok"), 1, outcomes)
        self.assertLessEqual(set(outcomes), {"ok", "PreconditionFailed", "ConditionalRequestConflict"})
        self.assertEqual(self.read(), bodies[outcomes.index("ok")])

    def test_one_of_many_writers_wins(self):
        for body in [SMALL, LARGE] * 2:
            self.race([body + bytes([number]) for number in range(8)], IfNoneMatch="*")
            self.race([bytes([number]) + body for number in range(8)], IfMatch=s3.head_object(**self.a)["ETag"])
            s3.delete_object(**self.a)

    def check_conditions(self, body, write):
        self.assertEqual(outcome(write, IfMatch=WRONG_TAG), "NoSuchKey")
        self.assertEqual([outcome(write, IfNoneMatch="*"), self.read()], ["ok", body])
        tag = s3.put_object(**self.a, Body=SMALL)["ETag"]
        for condition in [{"IfNoneMatch": "*"}, {"IfMatch": WRONG_TAG}]:
            self.assertEqual([outcome(write, **condition), self.read()], ["PreconditionFailed", SMALL])
        self.assertEqual([outcome(write, IfMatch=tag), self.read()], ["ok", body])

    def complete(self, **condition):
        s3.complete_multipart_upload(**self.upload_parts(b"parts"), **condition)

    def test_upload_checks_its_condition(self):
        self.check_conditions(b"put", lambda **condition: s3.put_object(**self.a, Body=b"put", **condition))

    def test_multipart_upload_checks_its_condition_or_is_refused(self):
        self.assertEqual([outcome(self.complete, IfNoneMatch="*"), self.read()], ["NotImplemented", None])

    def test_slow_writer_blocks_nobody_and_loses(self):
        slow = begin_upload(f"/{self.bucket}/a", {"Content-Length": len(LARGE), "If-None-Match": "*"}, LARGE[:-1])
        other_guard.put_object(**self.a, Body=SMALL, IfNoneMatch="*")
        slow.send(LARGE[-1:])
        self.assertEqual([slow.getresponse().status, self.read()], [412, SMALL])
        slow.close()

    def test_write_without_a_condition_is_not_overwritten(self):
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            for delay in range(20):
                conditional = pool.submit(outcome, s3.put_object, **self.a, Body=b"conditional", IfNoneMatch="*")
                # Every order must end like this; the delay only varies the order.
                time.sleep(delay / 1000)
                other_guard.put_object(**self.a, Body=b"plain")
                conditional.result()
                self.assertEqual(self.read(), b"plain")
                s3.delete_object(**self.a)


class VersionedConditions(Conditions):
    def setUp(self):
        super().setUp()
        s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": "Enabled"})

    def test_multipart_upload_checks_its_condition_or_is_refused(self):
        self.check_conditions(b"parts", self.complete)

    def test_condition_is_refused_while_versioning_is_suspended(self):
        s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": "Suspended"})
        self.assertEqual([outcome(s3.put_object, **self.a, IfNoneMatch="*"), self.read()], ["NotImplemented", None])
        self.assertEqual(outcome(s3.put_object, Bucket="missing", Key="a", IfNoneMatch="*"), "NoSuchBucket")

    def test_losers_leave_no_version(self):
        self.race([bytes([number]) for number in range(8)], IfNoneMatch="*")
        self.assertEqual(len(s3.list_object_versions(Bucket=self.bucket)["Versions"]), 1)


class DeadGuard(InBucket):
    def test_its_lease_expires(self):
        access_key, secret_key = os.environ["GUARD_KEY"].split(":")
        guard = boto3.client("s3", aws_access_key_id=access_key, aws_secret_access_key=secret_key)
        tenant = s3.list_buckets()["Owner"]["ID"].split("$")[0]
        guard.create_bucket(Bucket="leases")
        guard.put_object(Bucket="leases", Key=hashlib.sha256(f"{tenant}:{self.bucket}/a".encode()).hexdigest())
        outcomes = []
        while "ok" not in outcomes and len(outcomes) < 6:
            outcomes.append(outcome(s3.put_object, **self.a, Body=LARGE, IfNoneMatch="*"))
        self.assertEqual([outcomes[0], outcomes[-1], self.read()], ["ConditionalRequestConflict", "ok", LARGE])
        self.assertNotIn("Contents", guard.list_objects_v2(Bucket="leases"))


if __name__ == "__main__":
    unittest.main()
