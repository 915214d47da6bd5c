# shellcheck shell=bash
# Usage: remote.sh PROGRAM FOLDER, in a network namespace of its own: the desk. Each gateway gets another namespace and a
# veth pair to the desk. None of the three has a route to anything else.
set -euo pipefail
program=$1
cd "$2"
umask 077
export PATH="$PATH:/usr/sbin" GATEWAYD_PASSWORD=secret GATEWAYD_CLOCK=trusted
trap 'kill $(jobs -p) 2>/dev/null' EXIT

certificate() { # NAME, then more options
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj "/CN=$1" \
        -keyout "$1.key" -out "$1.pem" "${@:2}" 2>/dev/null
}
issued=(-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE)

gateway() { # NUMBER
    certificate "gw$1" "${issued[@]}" -addext "subjectAltName=IP:10.0.$1.2"
    for user in ada otto vera; do
        "$program" user add $user --password-file "passwd$1" --password-stdin --iterations 1 <<<secret >/dev/null 2>&1
    done
    cat >"gw$1.toml" <<END
gateway.id = "plant-$1"
storage.path = "$PWD/s$1"
health.minor_losses = "critical"
listener.http.bind = "0.0.0.0:8380"
listener.https = { kind = "http", bind = "0.0.0.0:8443", tls = "own", client_cert = "optional" }
tls.own = { cert = "gw$1.pem", key = "gw$1.key", client_ca = "ca.pem" }
auth = { password_file = "passwd$1", acl_file = "", admins = ["ada"], operators = ["otto"], viewers = ["vera", "new"], failed_delay = "10ms" }
END
    "$program" check-config --config "$PWD/gw$1.toml"
    unshare --net sh -c 'ip link set lo up && exec "$@"' - "$program" run --config "$PWD/gw$1.toml" >"log$1" 2>&1 &
    until "$program" status --config "$PWD/gw$1.toml" >/dev/null 2>&1; do
        kill -0 $! || { cat "log$1" && exit 1; }
        sleep 0.1
    done
    ip link add name "desk$1" type veth peer name uplink netns $!
    ip address add "10.0.$1.1/24" dev "desk$1"
    ip link set "desk$1" up
    nsenter --net --target $! sh -c "ip address add 10.0.$1.2/24 dev uplink && ip link set uplink up"
}

expect() { # STATUS TEXT, then gatewayd's arguments; both are regular expressions
    local said status=0
    said=$("$program" "${@:3}" 2>&1) || status=$?
    [[ $status =~ ^$1$ && $said =~ $2 ]] && return
    printf 'gatewayd %s\nexpected status %s and "%s", got status %s and:\n%s\n' "${*:3}" "$1" "$2" $status "$said"
    failed=1
}

certificate ca
certificate other
certificate otto "${issued[@]}"
gateway 1
gateway 2
one=(--ca ca.pem --url https://10.0.1.2:8443)
both=("${one[@]}" --url https://10.0.2.2:8443)
admin=("${one[@]}" --user ada)
api() { curl -fsS --noproxy '*' --cacert ca.pem -u ada:secret "https://10.0.1.2:8443/api/v1/$1" "${@:2}" >/dev/null; }
api 'queues/jobs?topic=sensors/%23&max_length=1' -X PUT
api 'publish?topic=sensors/a' -d 20.5
api 'publish?topic=sensors/a' -d 21.5

# Both at once.
expect 1 'plant-1.*DROPPING MESSAGES.*plant-2.*healthy' "${both[@]}" --user vera status --check
expect 0 'loss of 1 .*loss of 0 ' "${both[@]}" --user otto losses ack
expect 0 'NEEDS ATTENTION.*jobs is 100 % full.*plant-2.*healthy' "${both[@]}" --user vera status --check
expect 0 'added to .*passwd1.*added to .*passwd2' "${both[@]}" --user ada user add new --password-stdin --iterations 1 <<<fresh
expect 0 'reloaded: .*reloaded: ' "${both[@]}" --user ada reload
expect 0 'plant-1.*plant-2' "${both[@]}" --user new --password-from <(echo fresh) status
expect 3 'no gateway answers.*plant-1' --url https://10.0.2.2:9 "${admin[@]}" status

# Verb by verb.
expect 0 jobs "${admin[@]}" queue ls
expect 0 21.5 "${admin[@]}" queue peek jobs
expect 0 'purged 1' "${admin[@]}" queue purge jobs
expect 0 queue_bound "${admin[@]}" losses ls
expect 0 connection "${admin[@]}" client ls
expect 1 'no client' "${admin[@]}" client kick nobody
expect 0 'WHO GETS IT' "${admin[@]}" trace sensors/a
expect 0 '"avg": 21' "${admin[@]}" query readings --agg avg
expect 0 20.5 "${admin[@]}" export readings --format csv
expect 1 'no collection typo; there is only readings' "${admin[@]}" tail typo
expect 0 readings "${admin[@]}" storage usage
expect 0 verifies "${admin[@]}" storage verify
expect 0 'checked after it was written' "${admin[@]}" backup one.backup
expect 0 'deleted 2' "${admin[@]}" delete readings --all
expect '[01]' 'certificate own: fits its key.*ok  *gateway: ' "${admin[@]}" doctor
expect 0 'id = "plant-1"' "${admin[@]}" check-config --show-effective
expect 0 'no ACL file' "${admin[@]}" acl test --user vera --topic a
expect 0 'collection readings' "${admin[@]}" ingest test --topic sensors/a --payload 1
expect 0 'new password' "${admin[@]}" user passwd new --password-stdin --iterations 1 <<<other
expect 0 'removed from' "${admin[@]}" user rm new
expect 2 'its own configuration' "${admin[@]}" user rm new --password-file passwd2
expect 2 'stopped gateway' "${admin[@]}" restore one.backup
expect 2 'name one gateway' "${both[@]}" --user ada backup two.backup
echo 'typo = 1' >>gw1.toml
expect 78 'gw1.toml:8' "${admin[@]}" check-config
expect 78 'nothing has changed' "${admin[@]}" reload

# Wrong users.
expect 1 'login refused' "${one[@]}" status
expect 1 'login refused' "${one[@]}" --user stranger status
GATEWAYD_PASSWORD=wrong expect 1 'login refused' "${admin[@]}" status
expect 1 operator "${one[@]}" --user vera queue purge jobs
expect 1 operator "${one[@]}" --user vera losses ack
expect 1 admin "${one[@]}" --user otto user rm ada
expect 1 admin "${one[@]}" --user otto backup refused.backup
expect 0 'purged 0' "${one[@]}" --cert otto.pem --key otto.key queue purge jobs

# Without TLS, and with the wrong TLS.
expect 2 unencrypted --url http://10.0.1.2:8380 --user ada status
expect 0 plant-1 --url http://10.0.1.2:8380 --user ada --allow-plaintext status
expect 3 'speak TLS' --url https://10.0.1.2:8380 --ca ca.pem --user ada status
expect 3 'check --ca' --url https://10.0.1.2:8443 --ca other.pem --user ada status
exit "${failed:-0}"
