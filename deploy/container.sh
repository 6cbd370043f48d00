#!/bin/sh
# `holdfast` in the image. `holdfast container ROLE` runs a service of docker-compose.yml; everything else is the command line.
set -eu

root=/opt/holdfast
signing_key=$HOLDFAST_HOME/keys/answer-signing.key
private_key=/var/lib/holdfast-private/answer-signing.key
ready_url_file=/tmp/ready-url

run() {
  service=$1 && shift
  set -- "$root/services/$service/dist/main.js" "$@"
  # See infra/src/processes/worker-options.ts.
  [ "$service" != worker ] || set -- --heap-growing-percent=100 "$@"
  exec node --enable-source-maps --disable-warning=ExperimentalWarning "$@"
}

# Runs before each start. Creates what is missing, migrates the tables, and makes the first administrator's token.
setup() {
  umask 077
  mkdir -p "$HOLDFAST_HOME/keys" "$HOLDFAST_HOME/run" "$HOLDFAST_HOME/log"
  # By default the id is derived from the home's path, which is the same in every container.
  [ -s "$HOLDFAST_HOME/installation" ] || openssl rand -hex 4 >"$HOLDFAST_HOME/installation"
  # The shared home has only a link to the API's private key, so workers cannot read it directly. A recovery leaves the key itself there.
  if [ ! -L "$signing_key" ]; then
    if [ -f "$signing_key" ]; then cp "$signing_key" "$private_key"; else openssl genpkey -algorithm ed25519 -out "$private_key"; fi
    sync "$private_key"
    ln -sf "$private_key" "$signing_key"
  fi
  run cli install --token --yes
}

# Workers in the host's network cannot all listen on one port. Each takes the first from the configured one that no other has locked.
choose_monitoring_port() {
  port=${HOLDFAST_MONITORING_ADDRESS##*:}
  until exec 9>"$HOLDFAST_HOME/run/port-$port.lock" && flock --nonblock 9; do port=$((port + 1)); done
  HOLDFAST_MONITORING_ADDRESS=${HOLDFAST_MONITORING_ADDRESS%:*}:$port
}

[ "${1:-}" = container ] || run cli "$@"
case ${2:-} in
  setup) setup ;;
  api)
    echo "http://127.0.0.1:${HOLDFAST_API_PORT:-7400}/readyz" >"$ready_url_file"
    run api
    ;;
  worker | projector)
    [ "${3:-}" != --shared-network ] || choose_monitoring_port
    echo "http://$HOLDFAST_MONITORING_ADDRESS/readyz" >"$ready_url_file"
    run "$2"
    ;;
  gateway)
    echo http://127.0.0.1:7400/healthz >"$ready_url_file"
    exec haproxy -db -f "$root/deploy/gateway.cfg"
    ;;
  # With HOLDFAST_PARTS=none, the supervisor only takes the scheduled backups of the control plane.
  admin) exec flock --no-fork "$HOLDFAST_HOME/run/supervisor.lock" node "$root/services/cli/dist/stack/supervise.js" ;;
  # The volume of the bundled Temporal is as new as the home, so no former workflow can be there. compose.own-servers.yml says "no".
  recover)
    [ "${NAMESPACE_IS_EMPTY:-yes}" != yes ] || unset TEMPORAL_ADDRESS
    shift && run cli "$@"
    ;;
  ready) exec curl --silent --show-error --fail-with-body --noproxy '*' "$(cat "$ready_url_file")" ;;
  *)
    echo 'Usage: holdfast container setup|api|worker|projector|gateway|admin|recover|ready' >&2
    exit 2
    ;;
esac
