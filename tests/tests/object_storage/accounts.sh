# Creates the accounts and keys that guard.py needs with the CLI, and prints them as variables.
set -euo pipefail

key() { rempart s3 settings "$@" -o json | jq -r '.accessKey + ":" + .secretKey'; }

{
    rempart s3 create neighbour --no-wait
    rempart s3 create assets
    rempart s3 create-bucket assets photos --object-lock
    rempart s3 create-key assets reader --read-only --no-wait
    rempart s3 create-key assets writer --no-wait
    rempart s3 create-key assets photos-writer --bucket photos
    rempart s3 set neighbour --quota 1
} >&2
rempart s3 settings assets --authority-path "$1"
echo "export OTHER_KEY=$(key neighbour) READER_KEY=$(key assets --key reader) WRITER_KEY=$(key assets --key writer)"
echo "export PHOTOS_KEY=$(key assets --key photos-writer) PUBLIC_URL=$(rempart s3 show assets -o json | jq -r .status.publicUrl)"
