# shellcheck shell=bash disable=SC2154 # uses the variables of repository.sh, which has set -u
# The store of repository.sh for a bucket. The control plane lists and removes through the SDK: see bucket.ts.
. ./sealed.sh
. ./resuming.sh

# Without the caller's environment, whose AWS_… and RCLONE_… variables would override the configuration.
# Not with --quiet: newer versions report the reason of a failure as a notice.
read -r -a role <<< "${role_environment:-AWS_EC2_METADATA_DISABLED=true}"
rclone=(env -i "PATH=$PATH" "HOME=$here" "HOLDFAST_TRANSFER=$transfer" "AWS_CONFIG_FILE=$here/aws.conf" "${role[@]}")
rclone+=("$rclone_bin/rclone" --config "$here/rclone.conf" --retries 1 --contimeout 10s --timeout 60s --use-server-modtime)
case $action:${3:-} in put:* | get:* | take:stream-* | give:stream-*) rclone+=(--low-level-retries 6) ;; *) rclone+=(--low-level-retries 2) ;; esac
place=repository:$base/$cluster

outdated='The rclone of this machine is older than 1.68. Install a newer one; see docs/how-to/set-up-a-repository.md.'
is_outdated() { [[ $("${rclone[@]}" version) =~ ^rclone\ v1\.([0-9]+) ]] && [ "${BASH_REMATCH[1]}" -lt 68 ]; }
if [[ -n ${role_environment:-} && $rclone_bin != */rclone-*/bin ]] && is_outdated; then
  echo "repository-refused: This login needs a role. $outdated" >&2
  exit 1
fi

# rclone completes the object when its input ends. After a failure it is therefore stopped while the input is still open.
upload() {
  # A log segment takes one request. A stream always goes in parts, which have their own checksums.
  local said=$tmp/upload.$BASHPID way=(--streaming-upload-cutoff 17M) relay=(cat) status
  # Unlike cat, pv moves the bytes without copying them. The parts are rclone's only buffer.
  [[ $1 != stream-* ]] || way=(--streaming-upload-cutoff 0 --ignore-checksum --buffer-size 0) relay=(widely "$age_bin/pv" -q)
  exec 7> >(exec setpriv --pdeathsig KILL "${rclone[@]}" rcat --size-only "${way[@]}" --s3-chunk-size "${HOLDFAST_PART_MIB:-16}M" \
    --s3-upload-concurrency 3 "$place/$name" 2> "$said")
  local pid=$!
  if "${relay[@]}" >&7 && [ -e "$tmp/complete" ]; then exec 7>&-; wait $pid; status=$?; else kill $pid 2> /dev/null; wait $pid; status=1; fi
  if [ $status != 0 ] && [ -s "$said" ] && is_outdated; then
    if is_stored_despite "$said" "$1"; then status=0; else echo "$outdated" >> "$said"; fi
  fi
  [ $status = 0 ] || grep -v 'Streaming uploads using chunk size' "$said" >&2
  rm -f "$said"
  return $status
}
# After an upload in parts, rclone 1.60 asks for the object by its version id, which a policy or the service may refuse.
is_stored_despite() {
  local bytes
  bytes=$(tail -n 1 "$tmp/stored")
  [ -e "$tmp/complete" ] && [[ $2 = stream-* || $bytes -gt $((17 << 20)) ]] && grep -qE 'Failed to rcat.*: (Forbidden|NotImplemented)' "$1" &&
    ! grep -q multipart "$1" && [ "$(on_object lsf -R --files-only --format s)" = "$bytes" ]
}
# Given a path, rclone takes an object that it fails to look up for an empty folder. Given a list of names, it reports the failure.
on_object() { "${rclone[@]}" "$@" --no-traverse --files-from-raw - "$place/" <<< "$name"; }
require_bucket() { "${rclone[@]}" lsf "$place/.none/"; }
download() { resuming download_from && { [ $resumed_bytes -gt 0 ] || require_bucket; }; }
# rclone alone gives up after a few broken connections. InvalidRange: it broke after the last byte.
download_from() { on_object cat --offset "$1" || grep -q InvalidRange "$said"; }
is_passing() { ! grep -qE 'Forbidden|AccessDenied|InvalidAccessKeyId|SignatureDoesNotMatch|NoSuchBucket|directory not found' "$said"; }
store_find() { local found; found=$(on_object lsf -R --files-only) && if [ -n "$found" ]; then echo "$found"; else require_bucket; fi; }
store_list() { local folder=${name%"${name##*/}"}; "${rclone[@]}" lsf -R --files-only "$place/$folder" | sed "s|^|$folder|"; }
